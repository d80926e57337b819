import { insertedNames, insertedValues, type NewJobRow } from '../job-columns.ts';
import type { Tables } from '../tables.ts';
import { prepared, type Command } from '../statement.ts';

/** Batches up to this size are prepared, as one statement per size. */
const maxPreparedRows = 10;

/**
 * Inserts jobs whose ids are expected to be new. Omitting the `not exists` checks for taken keys that `insertJobs`
 * makes more than halves the planning work, and `on conflict` still skips a job that exists already. Only for the
 * library's own transactions, which are READ COMMITTED: under REPEATABLE READ, `on conflict` can raise a serialization
 * error. If a job exists, others may be skipped too.
 */
export function insertNewJobs(t: Tables, rows: readonly NewJobRow[]): Command {
  const insert = t.syntax.insertNew({
    table: t.job,
    columns: insertedNames,
    rows: rows.map(insertedValues),
    returning: ['scope_hash', 'id'],
    maySkipOthers: true,
  });

  return rows.length <= maxPreparedRows ? prepared(insert) : insert;
}
