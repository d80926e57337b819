import type { FinishedState } from '../job/states.ts';
import type { Micros } from '../basics/time.ts';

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
}
