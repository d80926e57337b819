import { describeKey, JobsError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { FinishedState } from '../job/states.ts';
import type { Submission } from '../job/submission.ts';
import type { DoneBy } from './audit-queries.ts';
import type { JobFilter } from './job-queries.ts';

/**
 * The result of `cancel()`. `cancelled`: the job won't start, or was already cancelled. `requested`: it is running, and
 * its handler is asked to stop. `finished`: its work may have been done. A failed or interrupted job is
 * cancelled all the same, so that no bulk retry runs it.
 */
export type CancelAnswer = 'cancelled' | 'requested' | 'finished' | 'not_found';

/** `withdrawn`: this call has cancelled a failed or interrupted job. */
export type StoreCancelAnswer = CancelAnswer | 'withdrawn';

/**
 * The result of `retry()`.
 *
 * - `queued`: the job will run again.
 * - `awaiting`: it will run again when its parents have succeeded.
 * - `parents_not_succeeded`: a parent failed or was cancelled, so retry that first. Or a parent was deleted without
 *   having succeeded.
 * - `duplicate`: another unfinished job has its `dedupe` key, so nothing was changed. `listByKey()` finds that job.
 * - `no_starts_left`: all attempts are used. Call `resurrect()`.
 * - `not_finished`: the job is still active.
 * - `succeeded`: the job has succeeded, which is final. `runAgain()` runs a copy.
 */
export type RetryAnswer =
  | 'queued'
  | 'awaiting'
  | 'duplicate'
  | 'no_starts_left'
  | 'not_finished'
  | 'succeeded'
  | 'parents_not_succeeded'
  | 'not_found';

/** Like `RetryAnswer`, except that a resurrected job always has attempts left. */
export type ResurrectAnswer = Exclude<RetryAnswer, 'no_starts_left'>;

/**
 * The result of `markSucceeded()`. `succeeded`: the job has succeeded, now or earlier. `cancelled`: it stays cancelled.
 */
export type MarkSucceededAnswer = 'succeeded' | 'cancelled' | 'not_finished' | 'not_found';

/** The result of `reschedule()`. `not_waiting`: the job is running or has finished, and nothing was changed. */
export type RescheduleAnswer = 'rescheduled' | 'not_waiting' | 'not_found';

/** The result of `runNow()`. `due`: the job is queued, and due now. */
export type RunNowAnswer = 'due' | 'not_queued' | 'not_found';

/** The repair of jobs that have yet to run. */
export interface Repairs {
  /**
   * Changes a queued or awaiting job in place, keeping its state, due time, attempts and unique key.
   *
   * @throws RepairMismatchError if the payload belongs to another definition or version
   */
  repair(key: JobKey, how: Repair): Promise<RepairAnswer>;
}

/** The changes that an operator makes with `repair()` to a waiting job, or with `resurrect()` to a finished one. */
export interface Repair extends DoneBy {
  /** The payload to run instead of the submitted one, created by the job's own definition, with its keys. */
  readonly repair?: Pick<Submission, 'name' | 'version' | 'payload' | 'limitKey' | 'failureLimitKey'> & {
    /**
     * @internal The job as it was read without steps, if the payload's definition converts it. The job then gets the
     * payload's name and version, so that no release reads the new payload as an old one.
     */
    readonly converts?: { readonly name: string; readonly version: string; readonly attemptCount: number } & Pick<
      Submission,
      'dedupe'
    >;
  };
  readonly priority?: number;
  readonly queue?: string;
}

/** The result of `repair()`. `not_waiting`: the job is running or has finished, and nothing was changed. */
export type RepairAnswer = 'repaired' | 'not_waiting' | 'not_found';

/** The options of `JobStore.resurrect()`. */
export type Resurrection = Repair;

/**
 * A filter that a job must still match when an operator's call, such as `cancel`, changes it.
 */
export interface Conditional {
  /** Evaluated atomically with the write. A job that doesn't match is left unchanged and treated as not found. */
  readonly onlyIf?: JobFilter | undefined;
}

/**
 * Operations on many jobs in few statements. A call has up to a few hundred keys.
 * Results are returned in the order of the keys, and each job is changed independently.
 */
export interface BulkChanges {
  /** Like `JobStore.cancel`, for each job. */
  cancelAll(
    keys: readonly JobKey[],
    how: { readonly reason?: string } & DoneBy & Conditional,
  ): Promise<StoreCancelAnswer[]>;

  /**
   * Like `JobStore.retry`, due now. A job whose parent is requeued by the same call can be requeued too, whatever the
   * order of the keys.
   */
  retryAll(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /** Like `retryAll`, but grants new attempts, as `JobStore.resurrect` does. */
  resurrectAll(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /**
   * Like `retry` or `resurrect`, and in the same transaction requeues, with the same `budget` of attempts, all
   * descendants that were cancelled with `cancelled_by_parent`. A descendant stays cancelled if it also depends on
   * another job that ended without succeeding, including one that was cancelled directly. If the job itself is active
   * or has succeeded, only the descendants are requeued. With `onlyIf`, they are requeued only if the job is. A
   * descendant without attempts left, or a `duplicate`, stays as it is. One whose `nextRunAt` has passed is due now, and its `retryUntil`
   * moves by the same time. If `how` has a `repair` and the job itself isn't requeued, nothing changes.
   */
  returnFamily(key: JobKey, how: FamilyReturn & Conditional & Deferral): Promise<FamilyAnswer>;

  /** Continues `returnFamily` with descendants that it has deferred, in one transaction. */
  returnDescendants(keys: readonly JobKey[], how: FamilyReturn & Deferral): Promise<Descendants>;
}

/**
 * How to requeue a job and its descendants. `rest`: with their remaining attempts, like `retry`. `fresh`: with new
 * attempts, like `resurrect`, whose other options apply only to the job itself.
 */
export type FamilyReturn =
  | ({ readonly budget: 'rest'; readonly at?: Micros } & DoneBy)
  | ({ readonly budget: 'fresh' } & Resurrection);

/** Lets a bulk call requeue the descendants that have a limit key at their own places in the order of creation. */
export interface Deferral {
  /** Those that were created later stay cancelled, and are returned as `deferred`. */
  readonly keyedUntil?: Micros;
}

/** A descendant that `Deferral` has left cancelled. */
export interface DeferredJob extends JobKey {
  readonly createdAt: Micros;
  readonly limitKey: string;
}

/** The result of `BulkChanges.returnFamily()`. */
export interface FamilyAnswer extends Descendants {
  /** The result of `retry` or `resurrect` for the job itself. */
  readonly answer: RetryAnswer;
}

/** The result of `BulkChanges.returnDescendants()`. */
export interface Descendants {
  /** Absent if there are none. */
  readonly deferred?: readonly DeferredJob[];
  /** The descendants that were requeued. */
  readonly children: ReadonlyArray<JobKey & { readonly state: 'queued' | 'awaiting' }>;
}

/**
 * The new state of one job of `retryAll` or `resurrectAll`; null if it can't be requeued, in which case `retry` or
 * `resurrect` returns the reason.
 */
export type ReturnAnswer = 'queued' | 'awaiting' | null;

/**
 * The replacement payload (`repair`) was created by a different definition or version than the job's. The job is
 * unchanged.
 */
export class RepairMismatchError extends JobsError {
  readonly code = 'REPAIR_MISMATCH';
  readonly key: JobKey;
  readonly stored: DefinitionName;
  readonly repaired: DefinitionName;

  constructor(key: JobKey, stored: DefinitionName, repaired: DefinitionName) {
    super(
      `Job ${describeKey(key)} is ${stored.name}@${stored.version} and can't be repaired with a payload of ` +
        `${repaired.name}@${repaired.version}. Create the repaired payload with the job's own definition.`,
    );
    this.key = key;
    this.stored = { name: stored.name, version: stored.version };
    this.repaired = { name: repaired.name, version: repaired.version };
  }
}

interface DefinitionName {
  readonly name: string;
  readonly version: string;
}

/** The database skipped an update that should have applied, usually because of a trigger or rule. */
export class UpdateRefusedError extends JobsError {
  readonly code = 'UPDATE_REFUSED';
  readonly key: JobKey;

  constructor(key: JobKey) {
    super(
      `The database didn't update job ${describeKey(key)}, although its state allows it. Check for a trigger or rule ` +
        'on its table.',
    );
    this.key = key;
  }
}

/** An admin query, such as a job search, exceeded its statement timeout of three seconds. Narrow the filter. */
export class QueryTooSlowError extends JobsError {
  readonly code = 'QUERY_TOO_SLOW';
  readonly operation: string;

  constructor(operation: string, options?: ErrorOptions) {
    super(
      `${operation} exceeded the statement timeout. Narrow the filter, or retry when the database is less busy.`,
      options,
    );
    this.operation = operation;
  }
}

/** The cutoff times with which `JobStore.prune()` deletes old jobs and executor rows. */
export interface PrunePolicy {
  /** For each state, deletes jobs that finished before this time; null deletes none. */
  readonly finishedBefore: Readonly<Record<FinishedState, Micros | null>>;
  /**
   * Deletes stopped executors, and those declared dead, whose lease expired before this time or, without a lease, that
   * started before it.
   */
  readonly executorsBefore: Micros;
  readonly limit: number;
}

/** How many jobs and executors were deleted. */
export interface PruneAnswer {
  readonly jobs: number;
  readonly executors: number;
  /** Set if the store stopped reading before it had looked at all jobs that may have expired. */
  readonly hasMore?: true;
}
