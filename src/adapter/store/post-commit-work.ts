import { dueLanesOf } from '../../core/stores/due-lanes.ts';
import type { DueLanes } from '../../core/contracts/due-lane.ts';
import { dedupeHashOf, isMergeable } from '../../core/job/dedupe.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { hashedKey, type RowKey } from '../sql/job-row.ts';

/** What to do after a transaction that changed jobs commits: merge, resolve dependencies and notify executors. */
export interface PostCommitWork {
  /** Jobs that wait for their parents (the jobs they depend on). The parents' states are checked again. */
  readonly awaiting: readonly RowKey[];
  /** Jobs that have ended. Any jobs that wait for them are queued or cancelled. */
  readonly ended: readonly RowKey[];
  /** The hashes of the `dedupe` keys that got an awaiting job. */
  readonly unmerged: readonly string[];
  /** The hashes of the `dedupe` keys of jobs that have finished. */
  readonly released: readonly string[];
  /** The lanes (queue + name + version + priority) in which jobs became due. */
  readonly lanes: DueLanes;
}

/**
 * The post-commit work for new jobs. Awaiting jobs are rechecked after the commit, because a parent may finish in a
 * concurrent transaction, and neither transaction sees the other.
 */
export function postCommitWorkOf(created: readonly JobSnapshot[]): PostCommitWork {
  const awaiting = created.filter(({ state }) => state === 'awaiting');

  return {
    awaiting: awaiting.filter(job => !isMergeable(job)).map(hashedKey),
    ended: [],
    unmerged: awaiting.filter(isMergeable).map(job => dedupeHashOf(job)!),
    released: [],
    lanes: dueLanesOf(created),
  };
}
