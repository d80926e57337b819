import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/time.ts';
import type { DoneBy } from './audit-queries.ts';
import type { JobFilter } from './queries/job-filter.ts';
import type { CancelAnswer, RetryAnswer } from './operator-answers.ts';
import type { Resurrection } from './repair.ts';

/**
 * A filter that a job must still match when an operator's call, such as `cancel`, changes it. Only the library's own
 * stores are given one, so a custom store can ignore it.
 */
export interface Conditional {
  /** Evaluated atomically with the write. A job that doesn't match is left unchanged and treated as not found. */
  readonly onlyIf?: JobFilter | undefined;
}

/**
 * Operations on many jobs in few statements. All are optional: executors never call them. Results are
 * returned in the order of the keys, and each job is changed independently.
 */
export interface BulkChanges {
  /** Like `JobStore.cancel`, for each job. */
  cancelAll?(
    keys: readonly JobKey[],
    how: { readonly reason?: string } & DoneBy & Conditional,
  ): Promise<CancelAnswer[]>;

  /**
   * Like `JobStore.retry`, due now. A job whose parent is requeued by the same call can be requeued too, whatever the
   * order of the keys.
   */
  retryAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /** Like `retryAll`, but grants new attempts, as `JobStore.resurrect` does. */
  resurrectAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /**
   * Like `retry` or `resurrect`, and in the same transaction requeues, with the same `budget` of attempts, all
   * descendants that were cancelled with `cancelled_by_parent`. A descendant stays cancelled if it also depends on
   * another job that ended without succeeding, including one that was cancelled directly. If the job itself is active
   * or has succeeded, only the descendants are requeued. With `onlyIf`, they are requeued only if the job is.
   */
  returnFamily?(key: JobKey, how: FamilyReturn & Conditional): Promise<FamilyAnswer>;
}

/**
 * How to requeue a job and its descendants. `rest`: with their remaining attempts, like `retry`. `fresh`: with new
 * attempts, like `resurrect`, whose other options apply only to the job itself.
 */
export type FamilyReturn =
  ({ readonly budget: 'rest'; readonly at?: Micros } & DoneBy) | ({ readonly budget: 'fresh' } & Resurrection);

/** The result of `BulkChanges.returnFamily()`. */
export interface FamilyAnswer {
  /** The result of `retry` or `resurrect` for the job itself. */
  readonly answer: RetryAnswer;
  /** The descendants that were requeued. */
  readonly children: ReadonlyArray<JobKey & { readonly state: 'queued' | 'awaiting' }>;
}

/**
 * The new state of one job of `retryAll` or `resurrectAll`; null if it can't be requeued, in which case `retry` or
 * `resurrect` returns the reason.
 */
export type ReturnAnswer = 'queued' | 'awaiting' | null;
