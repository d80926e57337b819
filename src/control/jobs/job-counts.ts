import type { JobCount } from '../../core/contracts/job-queries.ts';
import { jobStates, type JobState } from '../../core/job/states.ts';

/** Job counts. `byState` includes every state, even with a count of 0. */
export interface JobCounts {
  readonly total: number;
  readonly byState: Readonly<Record<JobState, number>>;
  /** One entry for each queue, definition and state that has jobs. */
  readonly details: readonly JobCount[];
}

export function summed(details: readonly JobCount[]): JobCounts {
  const byState = Object.fromEntries(
    jobStates.map(state => [state, sum(details.filter(detail => detail.state === state))]),
  ) as Record<JobState, number>;

  return Object.freeze({ total: sum(details), byState: Object.freeze(byState), details: Object.freeze([...details]) });
}

function sum(counts: readonly JobCount[]): number {
  return counts.reduce((total, { count }) => total + count, 0);
}
