import type { JobKey } from '../basics/job-key.ts';
import type { JobState } from '../job/states.ts';
import type { JobFilter } from './job-queries.ts';

/**
 * How much there is, and what a job waits for, without reading all jobs. Each member is optional: an executor does without them, and
 * reads every queued job instead.
 */
export interface LaneQueries {
  /**
   * The lanes that have queued jobs, by queue, name and version.
   *
   * @param isAsked those for which it is false may be left out, and needn't be counted. @default all
   * @param late as for `backlog`
   */
  lanes?(isAsked?: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean, late?: AbortSignal): Promise<LaneList>;
  /** Counts, up to a number, the running jobs whose executor has lapsed, stopped or been deleted. */
  countOrphans?(upTo: number): Promise<number>;
  /** Counts matching jobs up to a number. Looks at a bounded number of jobs, whatever the filter says. */
  countUpTo?(filter: JobFilter, upTo: number): Promise<BoundedCount>;
  /** Due jobs that claims take before this queued one, in those lanes for which `isCounted` is true; none if it isn't queued. */
  countBefore?(
    key: JobKey,
    isCounted: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean,
    upTo: number,
  ): Promise<BoundedCount>;
  /** The parents of a job that haven't succeeded, by id. */
  awaitedParents?(key: JobKey): Promise<AwaitedParent[]>;
}

/** The queued jobs of one queue and definition. */
export interface Lane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  /** Jobs that are due now. */
  readonly due: number;
  /** Whether there are more of them than were counted. */
  readonly hasMoreDue: boolean;
  /** Jobs that are due later: scheduled ones, and those that wait for a retry. */
  readonly scheduled: number;
  /** Whether there are more of them than were counted. */
  readonly hasMoreScheduled: boolean;
  /** When the first of them all was due, or will be. */
  readonly firstDueAt: Date;
}

export interface LaneList {
  readonly lanes: readonly Lane[];
  /** Whether there are more lanes than a store lists. */
  readonly isMore: boolean;
}

export interface BoundedCount {
  readonly count: number;
  /**
   * Whether there are more, or may be more: few of the jobs that were looked at match, and there are too many to look at all. False:
   * `count` is exact.
   */
  readonly isMore: boolean;
}

/** A job that another one waits for, in the same scope. */
export interface AwaitedParent {
  readonly id: string;
  /** Null: it has been deleted. */
  readonly state: JobState | null;
}
