import type { Micros } from '../../../core/basics/time.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * Whether a queue may start jobs: it isn't paused, and any concurrency limit is being enforced. Every statement that
 * starts a job includes this, because a queue can be paused or limited after an executor's poll has found its due jobs.
 *
 * @param isLocked whether this transaction has locked the queue's row `q` and counted its running jobs
 */
export function queueMayStart(t: Tables, queue: string | Raw, isLocked: boolean | Raw | Statement): Statement {
  return sql`not exists (
    select 1 from ${t.queue} q where q.name = ${queue} and (q.paused or (q.max_running is not null and not (${isLocked})))
  )`;
}

/** Whether an executor may start jobs: it has neither stopped nor lost its lease. */
export function executorMayStart(t: Tables, executorId: string): Statement {
  return sql`exists (select 1 from ${t.executor} e where e.id = ${executorId} and e.state = 'active')`;
}

/** Whether a queued job has an attempt left and no cancel request. Only an edit by SQL makes this false. */
export function isStartable(job?: string): Raw {
  const prefix = job === undefined ? '' : `${job}.`;
  return new Raw(`(${prefix}cancel_requested_at is null and ${prefix}attempt_count < ${prefix}attempt_limit)`);
}

/** An `and` condition for the jobs `j` that have no limit key and became due at `since` or later. Empty without `since`. */
export function andUnkeyed(since: Micros | undefined): Statement {
  return since === undefined ? sql`` : sql` and j.next_run_at >= ${since} and (j.limit_key is null) is true`;
}
