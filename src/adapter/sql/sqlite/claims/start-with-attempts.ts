import type { Session } from '../../session.ts';
import { recordStarts } from '../../attempts.ts';
import { prepared, sql, type Row, type Statement } from '../../statement.ts';

/**
 * Starts jobs and writes their attempts in one transaction.
 *
 * @param start an update that returns each job's rowid as `row_id`
 */
export function startWithAttempts({ atomically, tables }: Session, start: Statement): Promise<Row[]> {
  return atomically(async run => {
    const started = await run(start);
    if (started.length > 0) {
      const rowids = JSON.stringify(started.map(row => row.row_id));
      const jobs = sql`json_each(${rowids}) as x cross join ${tables.job} j where j.rowid = x.value`;
      await run(prepared(recordStarts(tables, jobs)));
    }

    return started;
  });
}
