import type { JobState } from '../../job/states.ts';
import type { JobFilter } from './job-filter.ts';
import type { BoundedCount } from './lane-queries.ts';

/**
 * The number of jobs in each state, up to 10,000. `scheduled` and `retrying` are the `queued` jobs that aren't due yet:
 * those that haven't failed, and those that have.
 */
export type StateCounts = Readonly<Record<JobState | 'scheduled' | 'retrying', BoundedCount>>;

export type StateCountFilter = Pick<JobFilter, 'scope' | 'queues' | 'names'>;

/** Where every bounded count stops. */
export const maxCount = 10_000;

/** @param isCut whether the scan stopped before it had seen every job */
export function boundedCountOf(count: number, isCut = false): BoundedCount {
  return Object.freeze({ count: Math.min(count, maxCount), isMore: isCut || count > maxCount });
}
