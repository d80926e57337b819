import type { RunningFilter } from '../../../core/contracts/job-store.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';

const runningColumns = new Raw(
  'j.scope, j.id, j.name, j.version, j.queue, j.attempt_count, j.attempt_token, j.executor_id, j.on_interrupt, j.cancel_requested_at, j.started_at',
);

/**
 * Selects running jobs. `unleased` selects only those whose executor has no lease or no row. Ordered like the index
 * `durable_job_running`: otherwise the planner may scan the table for the first rows and read every finished job.
 */
export function runningJobs(t: Tables, { executorId, unleased = false, limit }: RunningFilter): Statement {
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
export function orphanedJobs(t: Tables, limit: number): Statement {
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
