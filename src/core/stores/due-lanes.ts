import { microsOf } from '../basics/time.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { DueLane, DueLanes, NotifiedLane } from '../contracts/due-lane.ts';

/**
 * Groups new queued jobs by lane (queue, name, version and priority). Returns `'anywhere'` if any has a `notBefore`:
 * the job may be due later, so executors must find it with their poll query.
 */
export function dueLanesOf(
  jobs: ReadonlyArray<Pick<JobSnapshot, (keyof DueLane & keyof JobSnapshot) | 'state' | 'notBefore' | 'nextRunAt'>>,
): DueLanes {
  const queued = jobs.filter(({ state }) => state === 'queued');
  if (queued.some(({ notBefore }) => notBefore !== null)) {
    return 'anywhere';
  }

  return mergedLanes(
    queued.map(({ queue, name, version, priority, nextRunAt }) => {
      return { queue, name, version, priority, count: 1, since: microsOf(nextRunAt) };
    }),
  );
}

/** Merges entries of the same lane: it sums their counts and keeps the earliest `since`. */
export function mergedLanes(lanes: readonly NotifiedLane[]): NotifiedLane[] {
  if (lanes.length < 2) {
    return [...lanes];
  }

  const merged = new Map<string, NotifiedLane>();

  for (const lane of lanes) {
    const key = JSON.stringify([lane.queue, lane.name, lane.version, lane.priority]);
    const before = merged.get(key);
    merged.set(key, before === undefined ? lane : sumOf(before, lane));
  }

  return [...merged.values()];
}

function sumOf({ since, ...lane }: NotifiedLane, other: NotifiedLane): NotifiedLane {
  return {
    ...lane,
    count: lane.count + other.count,
    ...(since !== undefined && other.since !== undefined && { since: Math.min(since, other.since) }),
  };
}
