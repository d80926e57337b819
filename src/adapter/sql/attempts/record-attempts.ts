import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/** The columns of an attempt, in the order in which `recordAttempts` takes them. */
const columns = new Raw(
  `scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error, result_ref,
   started_at, ended_at`,
);

const onConflict = new Raw(
  `on conflict (scope_hash, job_id, ordinal) do update
   set token = excluded.token, executor_id = excluded.executor_id, state = excluded.state, progress = excluded.progress,
       progress_message = excluded.progress_message, failure_reason = excluded.failure_reason, error = excluded.error,
       result_ref = excluded.result_ref, ended_at = excluded.ended_at,
       started_at = case when a.token = excluded.token then a.started_at else excluded.started_at end`,
);

/**
 * Writes the rows of the attempts that have just started. The first attempt of a job with the retention option
 * `keep: 'job'` or `'nothing'` gets none.
 *
 * @param jobs the started jobs as `j`: a `from` list and its `where`
 */
export function recordStarts(t: Tables, jobs: Statement): Statement {
  return sql`
    insert into ${t.attempt} as a (${columns}, limit_key)
    select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null, null, j.started_at, null,
           nullif(j.limit_key, '')
    from ${jobs} and (j.keep is null or j.attempt_count > 1)
    ${onConflict}, limit_key = excluded.limit_key
  `;
}

/**
 * Upserts attempt rows. A running attempt may have no row (because of `keep`, or because version 0.2.0 of this library
 * started it), and a new one may collide with the row of an earlier job with the same key that was deleted by SQL.
 * While an attempt runs, the job's row holds its token, executor, number and start time.
 */
export function recordAttempts(t: Tables, attempts: Statement): Statement {
  return sql`insert into ${t.attempt} as a (${columns}) ${attempts} ${onConflict}`;
}
