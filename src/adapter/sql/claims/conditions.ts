import type { Micros } from '../../../core/basics/clock.ts';
import type { Suspicion } from '../../../core/contracts/claims.ts';
import { Raw, sql, type Selected, type Statement } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';

/** A lane: the jobs with the same queue, name, version and priority. Within a lane, jobs are ordered by due time. */
export interface LaneKey {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
}

export const laneKeyColumns = columnsOf('job', ['queue', 'name', 'version', 'priority']);

export type LaneKeyRow = Selected<typeof laneKeyColumns>;

/** The first job of each lane that a poll has found. */
export const polledColumns = columnsOf(
  'job',
  ['queue', 'name', 'version', 'priority', 'next_run_at', 'created_at'],
  'lanes',
);

export const beforeAllLanes: LaneKey = Object.freeze({ queue: '', name: '', version: '', priority: 0 });

/** A lane from which an executor claims (starts) due jobs. */
export interface Lane extends LaneKey {
  /** Whether the queue's row is locked and its running jobs are counted, as a concurrency limit requires. */
  readonly hasConcurrencyLimit: boolean;
  /** Where a claim starts reading, past the dead index entries that an old snapshot keeps. Unused on SQLite. */
  readonly first?: LanePosition;
}

/** A job's sort key within its lane: due time, then creation time. */
export interface LanePosition {
  readonly nextRunAt: Micros;
  readonly createdAt: Micros;
}

/**
 * Whether a queue may start jobs: it isn't paused, and any concurrency limit is being enforced. Every statement that
 * starts a job includes this, because a queue can be paused or limited after an executor's poll has found its due jobs.
 *
 * @param isLocked whether this transaction has locked the queue's row `q` and counted its running jobs
 */
export function queueMayStart(
  t: Tables,
  queue: string | Raw | Statement,
  isLocked: boolean | Raw | Statement,
): Statement {
  return sql`not exists (
    select 1 from ${t.queue} q where q.name = ${queue} and (q.paused or (q.max_running is not null and not (${isLocked})))
  )`;
}

/** Whether an executor may start jobs: it has neither stopped nor lost its lease. */
export function executorMayStart(t: Tables, executorId: string | Statement): Statement {
  return sql`exists (select 1 from ${t.executor} e where e.id = ${executorId} and e.state = 'active')`;
}

/** Whether a queued job has an attempt left and no cancel request. Only an edit by SQL makes this false. */
export function isStartable(job?: string): Raw {
  const prefix = job === undefined ? '' : `${job}.`;
  return new Raw(`(${prefix}cancel_requested_at is null and ${prefix}attempt_count < ${prefix}attempt_limit)`);
}

/** An `and` condition for the jobs `j` that have no limit key and became due at `since` or later. Empty without `since`. */
export function andUnkeyed(since: Micros | Statement | undefined): Statement {
  return since === undefined ? sql`` : sql` and j.next_run_at >= ${since} and (j.limit_key is null) is true`;
}

/**
 * The SQL form of `suspicionOf`: an `and` condition that limits how strongly the queued job `j` may be suspected of
 * crashing its process. A job is suspected if its last attempt ended because its executor was gone; more so after
 * several interruptions, and most if it has only one attempt left. Empty if every job qualifies.
 */
export function andSuspicionAtMost(max: Suspicion = 'last_start'): Statement {
  switch (max) {
    case 'none':
      return unlessAfterCrashAnd(sql`1 = 1`);
    case 'crashed_once':
      return unlessAfterCrashAnd(sql`${isLastAttempt} or ${interruptions} > 1`);
    case 'crashed_again':
      return unlessAfterCrashAnd(isLastAttempt);
    case 'last_start':
      return sql``;
  }
}

const isLastAttempt = sql`j.attempt_count + 1 >= j.attempt_limit`;
const interruptions = sql`j.attempt_count - (j.attempt_limit - j.max_attempts) - j.failure_count`;

/** A `case` hides the condition from the planner, which could otherwise choose an index for it. */
function unlessAfterCrashAnd(condition: Statement): Statement {
  return sql`and case when j.failure_reason in ('lease_lapsed', 'instance_restart') and (${condition}) then false else true end`;
}
