import type { JobSnapshot } from '../job/snapshot.ts';
import type { DueLane, DueLanes } from '../contracts/due-lane.ts';

/**
 * Groups new queued jobs by lane (queue, name, version and priority). Returns `'anywhere'` if any has a `notBefore`:
 * the job may be due later, so executors must find it with their poll query.
 */
export function dueLanesOf(
  jobs: ReadonlyArray<Pick<JobSnapshot, (keyof DueLane & keyof JobSnapshot) | 'state' | 'notBefore'>>,
): DueLanes {
  const queued = jobs.filter(({ state }) => state === 'queued');
  if (queued.some(({ notBefore }) => notBefore !== null)) {
    return 'anywhere';
  }

  return mergedLanes(
    queued.map(({ queue, name, version, priority }) => ({ queue, name, version, priority, count: 1 })),
  );
}

/** Merges entries of the same lane, and sums their counts. */
export function mergedLanes(lanes: readonly DueLane[]): DueLane[] {
  if (lanes.length < 2) {
    return [...lanes];
  }

  const merged = new Map<string, DueLane>();

  for (const lane of lanes) {
    const key = JSON.stringify([lane.queue, lane.name, lane.version, lane.priority]);
    merged.set(key, { ...lane, count: lane.count + (merged.get(key)?.count ?? 0) });
  }

  return [...merged.values()];
}
