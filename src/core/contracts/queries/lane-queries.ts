import type { JobKey } from '../../basics/job-key.ts';
import type { JobState } from '../../job/states.ts';
import type { JobFilter } from './job-filter.ts';

/**
 * Bounded queries for queue depth and for why a job is waiting. All methods are optional: without them an executor
 * reads every queued job instead.
 */
export interface LaneQueries {
  /**
   * Lists the lanes (combinations of queue, name and version) that have queued jobs, in the order of those fields.
   *
   * @param isAsked lanes for which it returns false may be omitted, and needn't be counted.
   * @default all
   * @param late aborted when the caller has stopped waiting; a store may then stop and reject
   */
  lanes?(isAsked?: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean, late?: AbortSignal): Promise<LaneList>;
  /** Counts, up to `upTo`, the running jobs whose executor was declared dead, has stopped or was deleted. */
  countOrphans?(upTo: number): Promise<number>;
  /** Counts matching jobs up to `upTo`. Scans a bounded number of jobs for any filter. */
  countUpTo?(filter: JobFilter, upTo: number): Promise<BoundedCount>;
  /**
   * Counts the due jobs that executors would claim before this one, in the lanes for which `isCounted` is true; 0 if it
   * isn't queued.
   */
  countBefore?(
    key: JobKey,
    isCounted: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean,
    upTo: number,
  ): Promise<BoundedCount>;
  /** The parents of a job that haven't succeeded, sorted by id. */
  awaitedParents?(key: JobKey): Promise<AwaitedParent[]>;
}

/** The queued jobs of one queue and definition. */
export interface Lane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  /** The number of due jobs. */
  readonly due: number;
  /** Whether counting stopped at the store's limit, so that `due` is a lower bound. */
  readonly hasMoreDue: boolean;
  /** The number of jobs that are due later: delayed jobs, and those that wait for a retry. */
  readonly scheduled: number;
  /** Whether counting stopped at the store's limit, so that `scheduled` is a lower bound. */
  readonly hasMoreScheduled: boolean;
  /** The earliest due time of all its jobs. */
  readonly firstDueAt: Date;
}

/** The result of `LaneQueries.lanes()`. */
export interface LaneList {
  readonly lanes: readonly Lane[];
  /** Whether the list was cut off at the store's limit on the number of lanes. */
  readonly isMore: boolean;
}

/** A count that may have stopped early. */
export interface BoundedCount {
  readonly count: number;
  /**
   * Whether there are, or may be, more: the limit was reached, or there are too many jobs to scan. If false, `count` is
   * exact.
   */
  readonly isMore: boolean;
}

/** A job that another one waits for, in the same scope. */
export interface AwaitedParent {
  readonly id: string;
  /** Null if the parent was deleted. */
  readonly state: JobState | null;
}
