import { insertedColumns, insertedValues, type NewJobRow } from '../job-columns.ts';
import type { Tables } from '../tables.ts';
import { prepared, sql, values, type Statement } from '../statement.ts';

/** Batches up to this size are prepared, as one statement per size. */
const maxPreparedRows = 10;

/**
 * Inserts jobs whose ids are expected to be new. Omitting the `not exists` checks for taken keys that `insertJobs`
 * makes more than halves the planning work, and `on conflict` still skips a job that exists already. Only for the
 * library's own transactions, which are READ COMMITTED: under REPEATABLE READ, `on conflict` can raise a serialization
 * error.
 */
export function insertNewJobs(t: Tables, rows: readonly NewJobRow[]): Statement {
  const insert = sql`
    insert into ${t.job} (${insertedColumns})
    ${values(rows.map(insertedValues))}
    on conflict do nothing
    returning scope_hash, id
  `;

  return rows.length <= maxPreparedRows ? prepared(insert) : insert;
}
