import type { Micros } from '../../../core/basics/time.ts';
import type { DefinitionCounts, PeriodCounts } from '../../../core/contracts/queries/statistics-queries.ts';
import { readStored } from '../../../core/job/stored-fields.ts';
import type { Row } from '../session.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

export function writeStatistics(t: Tables, { since, executorId, definitions }: PeriodCounts): Statement {
  return sql`
    insert into ${t.statistics} (since, executor_id, numbers)
    values (${since}, ${executorId}, ${JSON.stringify(definitions)})
    on conflict (since, executor_id) do update set numbers = excluded.numbers
  `;
}

/** A keyset page of statistics rows, in primary key order. */
export function readStatistics(
  t: Tables,
  after: { readonly since: Micros; readonly executorId: string },
  before: Micros,
  limit: number,
): Statement {
  return sql`
    select since, executor_id, numbers from ${t.statistics}
    where (since, executor_id) > (${after.since}, ${after.executorId}) and since < ${before}
    order by since, executor_id
    limit ${limit}
  `;
}

/** Starts with a CTE because MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`. */
export function pruneStatistics(t: Tables, before: Micros, limit: number): Statement {
  return sql`
    with expired as (
      select since, executor_id from ${t.statistics} where since < ${before} order by since, executor_id limit ${limit}
    )
    delete from ${t.statistics}
    where since < ${before} and (since, executor_id) in (select since, executor_id from expired)
    returning since
  `;
}

export function toPeriodCounts(row: Row): PeriodCounts {
  return {
    since: Number(row.since),
    executorId: row.executor_id as string,
    definitions: readStored(row.numbers, numbers => numbers as DefinitionCounts[]) ?? [],
  };
}
