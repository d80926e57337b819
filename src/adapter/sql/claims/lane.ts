import type { Micros } from '../../../core/basics/time.ts';

/** A lane: the jobs with the same queue, name, version and priority. Within a lane, jobs are ordered by due time. */
export interface LaneKey {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
}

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
