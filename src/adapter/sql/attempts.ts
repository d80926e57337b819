import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { RunningFilter } from '../../core/contracts/job-store.ts';
import type { AttemptState, FailureReason, JobState } from '../../core/job/states.ts';
import { attemptKey, runningColumns } from './job-row.ts';
import { Raw, sql, type Statement } from './statement.ts';
import type { Nullable, TableRow, TableRows } from './table-rows.ts';
import type { Tables } from './tables.ts';

// The columns of an attempt, in the order in which `recordAttempts` takes them.
const key = ['scope_hash', 'job_id', 'ordinal'] as const;
const outcome = [
  'token', 'executor_id', 'state', 'progress', 'progress_message', 'failure_reason', 'error', 'result_ref',
] as const; // prettier-ignore
const columns = [...key, ...outcome, 'started_at', 'ended_at'] as const;

/**
 * Upserts attempt rows. A running attempt may have no row (because of `keep`, or because version 0.2.0 of this library
 * started it), and a new one may collide with the row of an earlier job with the same key that was deleted by SQL.
 * While an attempt runs, the job's row holds its token, executor, number and start time. An attempt keeps its
 * stored log unless a new one is given.
 */
export function recordAttempts(
  t: Tables,
  rows: Statement,
  further: ReadonlyArray<keyof TableRows['attempt']> = [],
): Statement {
  return t.syntax.upsert({
    table: t.attempt,
    key,
    columns: [...columns, ...further],
    rows,
    overwrite: [...outcome, 'ended_at', ...further.filter(column => column !== 'log')],
    merge: (stored, given) => sql`
      started_at = case when ${stored('token')} = ${given('token')} then ${stored('started_at')} else ${given('started_at')} end,
      log = coalesce(${given('log')}, case when ${stored('token')} = ${given('token')} then ${stored('log')} end)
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

  return recordAttempts(t, rows, ['limit_key']);
}

/**
 * Selects running jobs. `unleased` selects only those whose executor has no lease or no row. Ordered like the index
 * `durable_job_running`: otherwise the planner may scan the table for the first rows and read every finished job.
 */
export function runningJobs(t: Tables, { executorId, unleased = false, limit }: RunningFilter) {
  const everything = sql`1 = 1`;

  return sql`
    select ${runningColumns}
    from ${t.job} j
    where j.state = 'running'
      and ${executorId === undefined ? everything : sql`j.executor_id = ${executorId}`}
      and ${unleased ? hasNoExecutor(t, sql`e.lease_until is not null`) : everything}
    order by j.queue, j.executor_id
    limit ${limit}
  `;
}

/**
 * Selects running jobs whose executor is `lapsed` (its lease expired), `stopped` or has no row. Ordered like
 * `runningJobs`.
 */
export function orphanedJobs(t: Tables, limit: number) {
  return sql`
    select ${runningColumns}
    from ${t.job} j
    where j.state = 'running'
      and ${hasNoExecutor(t, sql`e.state = 'active'`)}
    order by j.queue, j.executor_id
    limit ${limit}
  `;
}

/**
 * Whether the job `j` is held by no executor `e` that meets the condition. `not in` reads the executors once; as an
 * anti join with stale statistics, the executors would be scanned for each running job.
 */
export function hasNoExecutor(t: Tables, condition: Statement): Statement {
  return sql`coalesce(j.executor_id, '') not in (select e.id from ${t.executor} e where ${condition})`;
}

export type StatusRow = ReturnType<typeof attemptKey> &
  TableRow<'attempt', 'failure_reason' | 'error' | 'result_ref'> &
  Nullable<TableRow<'job', 'attempt_count' | 'cancel_requested_at'>> & {
    readonly attempt_state: AttemptState | null;
    readonly job_state: JobState | null;
    readonly owner: string | null;
    readonly job_reason: FailureReason | null;
  };

/**
 * Reads the status of attempts by key and fencing token: the attempt's outcome, whether it still owns its job, and the
 * job's cancel request. An attempt whose token is still on the job's row owns the job, and is reported as `running`
 * regardless of its own row, which may not exist. Reads no payload.
 */
export function attemptStatuses(t: Tables, attempts: readonly AttemptRef[]) {
  const rows = attempts.map(attemptKey).map(({ scope_hash, id, ordinal, token }) => [scope_hash, id, ordinal, token]);

  return sql<StatusRow>`
    with asked(scope_hash, id, ordinal, token) as (${t.syntax.rows(rows)})
    select asked.scope_hash, asked.id, asked.ordinal, asked.token,
           case when j.attempt_token = asked.token and j.attempt_count = asked.ordinal then 'running' else a.state end as attempt_state, a.failure_reason, a.error, a.result_ref,
           j.state as job_state, j.attempt_count, j.attempt_token as owner, j.cancel_requested_at, j.failure_reason as job_reason
    from asked
    left join ${t.job} j on j.scope_hash = asked.scope_hash and j.id = asked.id
    left join ${t.attempt} a on a.scope_hash = asked.scope_hash and a.job_id = asked.id and a.ordinal = asked.ordinal
      and a.token = asked.token
  `;
}

/**
 * Whether a running job with the option `keep: 'job'` or `'nothing'` (no attempt row for its first attempt) has only
 * been inserted (revision 1) and started (revision 2), so that no other table has rows for it. Resolving its
 * dependencies, or a progress report (which writes the attempt row), would have incremented the revision.
 */
export function hasNoOtherRows(job: string): Raw {
  return new Raw(`${job}.revision = 2`);
}
