import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

// The columns of an attempt, in the order in which `recordAttempts` takes them.
const key = ['scope_hash', 'job_id', 'ordinal'];
const outcome = 'token executor_id state progress progress_message failure_reason error result_ref'.split(' ');
const columns = [...key, ...outcome, 'started_at', 'ended_at'];

function upsert(t: Tables, rows: Statement, further: readonly string[] = []): Statement {
  return t.syntax.upsert({
    table: t.attempt,
    key,
    columns: [...columns, ...further],
    rows,
    overwrite: [...outcome, 'ended_at', ...further],
    merge: (stored, given) => sql`
      started_at = case when ${stored('token')} = ${given('token')} then ${stored('started_at')} else ${given('started_at')} end
    `,
  });
}

/**
 * Writes the rows of the attempts that have just started. The first attempt of a job with the retention option
 * `keep: 'job'` or `'nothing'` gets none.
 *
 * @param jobs the started jobs as `j`: a `from` list and its `where`
 */
export function recordStarts(t: Tables, jobs: Statement): Statement {
  const rows = sql`
    select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null, null, j.started_at, null,
           nullif(j.limit_key, '')
    from ${jobs} and (j.keep is null or j.attempt_count > 1)
    `;

  return upsert(t, rows, ['limit_key']);
}

/**
 * Upserts attempt rows. A running attempt may have no row (because of `keep`, or because version 0.2.0 of this library
 * started it), and a new one may collide with the row of an earlier job with the same key that was deleted by SQL.
 * While an attempt runs, the job's row holds its token, executor, number and start time.
 */
export function recordAttempts(t: Tables, attempts: Statement): Statement {
  return upsert(t, attempts);
}
