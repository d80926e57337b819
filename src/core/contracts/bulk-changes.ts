import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/time.ts';
import type { DoneBy } from './audit-queries.ts';
import type { JobFilter } from './job-queries.ts';
import type { CancelAnswer, Resurrection, RetryAnswer } from './job-store.ts';

/** A condition on an operator's write. Only the library's own stores are given one, so a custom store can ignore it. */
export interface Conditional {
  /** Evaluated atomically with the write. A job that doesn't match is left unchanged and treated as not found. */
  readonly onlyIf?: JobFilter | undefined;
}

/**
 * What a store may do to many jobs at once, in few statements. Each of these is optional: where it is missing, the jobs are
 * changed one after the other. All answer by position, and each job is changed or not by itself.
 */
export interface BulkChanges {
  /** Like `cancel`. */
  cancelAll?(
    keys: readonly JobKey[],
    how: { readonly reason?: string } & DoneBy & Conditional,
  ): Promise<CancelAnswer[]>;

  /** Like `retry`, due now. The order of the keys doesn't matter: a job may come back because its parent does. */
  retryAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /** Like `resurrect`, in the same way. */
  resurrectAll?(keys: readonly JobKey[], how: DoneBy & Conditional): Promise<ReturnAnswer[]>;

  /**
   * Like `retry` or `resurrect`, and in the same transaction brings back all jobs below this one that a parent's end has
   * cancelled (`cancelled_by_parent`), with the same budget. Those stay cancelled that wait for another job that ended
   * in vain, also for one that a person has cancelled. If the job itself is active or has succeeded, only they come back.
   * Without it, `children: true` is refused. With `onlyIf`, the children come back only if the job does.
   */
  returnFamily?(key: JobKey, how: FamilyReturn & Conditional): Promise<FamilyAnswer>;
}

/** `rest`: as `retry`; `fresh`: as `resurrect`, whose other options are for the job itself. */
export type FamilyReturn =
  ({ readonly budget: 'rest'; readonly at?: Micros } & DoneBy) | ({ readonly budget: 'fresh' } & Resurrection);

export interface FamilyAnswer {
  /** As `retry` or `resurrect` answers. */
  readonly answer: RetryAnswer;
  /** The others that came back. */
  readonly children: ReadonlyArray<JobKey & { readonly state: 'queued' | 'awaiting' }>;
}

/** What a job is now; null: it can't come back, and `retry` or `resurrect` says why. */
export type ReturnAnswer = 'queued' | 'awaiting' | null;
