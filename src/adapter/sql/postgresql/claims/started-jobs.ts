import { attemptColumnNames, attemptColumns } from '../../job-row.ts';
import { recordStarts } from '../../attempts.ts';
import { sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * The end of a statement that starts jobs: writes their attempt rows and returns the jobs.
 *
 * @param update an update of the jobs `j`
 */
export function startedJobs(t: Tables, update: Statement): Statement {
  return sql`
    started as (${update} returning ${attemptColumns}, scope_hash, executor_id, started_at, limit_key, ctid as row_id),
    attempts as (${recordStarts(t, sql`started j where true`)})
    select ${attemptColumnNames}, limit_key, row_id from started
  `;
}
