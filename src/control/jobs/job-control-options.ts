import type { JobFilter } from '../../core/contracts/job-queries.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { ActorOption } from '../actor.ts';

/**
 * A condition for `markSucceeded()` and `runNow()`, which have no bulk form. Code that loops over a job list passes the
 * list's filter, so that it can't change a job that has stopped matching since the list was read.
 */
export interface OnlyIfOption {
  /** Checked atomically with the write. If the job doesn't match, nothing is changed and the result is `not_found`. */
  readonly onlyIf?: JobFilter;
}

/** Extends a retry or resurrection to dependent jobs. */
export interface ChildrenOption {
  /**
   * Also requeues the jobs that were cancelled because of this one, and their descendants. A job stays cancelled if it
   * was cancelled directly, or if another of its parents failed or was cancelled. This also works later, when the job
   * itself is running or has succeeded.
   * @default false
   */
  readonly children?: boolean;
}

/** The options of `retry()`. */
export interface RetryOptions extends ActorOption, ChildrenOption {
  /** The earliest start time. @default now */
  readonly at?: Date;
}

/** The options of `resurrect()`. */
export interface ResurrectOptions extends RepairOptions, ChildrenOption {
  /**
   * Stored steps to forget, so that they run again. A name without a suffix also selects the steps with one. A batch
   * keeps its members, and is awaited again. A name that matches no stored step is refused.
   * @default none: all steps are kept
   */
  readonly redo?: readonly string[];
}

/** The options of `repair()`. */
export interface RepairOptions extends ActorOption {
  /**
   * A submission with the new payload, created by the job's own definition: `chargeCard.create({ … })`. Only its
   * payload is used, for all further attempts.
   */
  readonly repaired?: Submission;
  /** The new priority. @default unchanged */
  readonly priority?: number;
  /** Moves the job to another queue. @default unchanged */
  readonly queue?: string;
}
