import type { RecurringLane, RecurringStore } from '../contracts/recurring-store.ts';
import type { Store } from '../contracts/store.ts';
import type { ExecutorSnapshot, Lane } from '../contracts/job-queries.ts';

/** Queued jobs and schedules that no active executor handles, because of their definition or queue. */
export interface UnknownJobs {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  /** The number of jobs; a lower bound if `isMore` is true. */
  readonly queued: number;
  /** True if counting stopped early because there are thousands of jobs. Otherwise absent, and `queued` is exact. */
  readonly isMore?: boolean;
  /** The number of unpaused schedules that create such jobs. Absent if there are none. */
  readonly schedules?: number;
  /** Present if the definition has refused the payloads of these schedules. */
  readonly isRefused?: true;
}

type Queries = Pick<Store, 'counts' | 'executors' | 'lanes'>;

/** @param isAsked definitions for which it returns false are left out, which saves counting their jobs */
export async function unservedJobs(
  store: Queries,
  isAsked: (definition: Pick<UnknownJobs, 'name' | 'version'>) => boolean = () => true,
): Promise<UnknownJobs[]> {
  const executors = await store.executors({ onlyActive: true, skipsRunning: true });
  const isUnserved = (jobs: Pick<UnknownJobs, 'queue' | 'name' | 'version'>) => {
    return isAsked(jobs) && !executors.some(executor => serves(executor, jobs));
  };

  return (await queuedJobs(store, isUnserved)).filter(isUnserved);
}

/** `unservedJobs`, together with the schedules. */
export async function unknownWork(
  store: Queries,
  recurring: Pick<RecurringStore, 'recurringLanes'>,
  active?: readonly ExecutorSnapshot[],
): Promise<UnknownJobs[]> {
  const executors = active ?? (await store.executors({ onlyActive: true, skipsRunning: true }));
  const isUnserved = (lane: LaneName) => !executors.some(executor => serves(executor, lane));
  const jobs = (await queuedJobs(store, isUnserved)).filter(isUnserved);
  const byLane = Map.groupBy([...unservedSchedules(await recurring.recurringLanes(), executors), ...jobs], laneText);

  return Array.from(byLane.values(), ([first, second]) => ({ ...first!, ...second }));
}

/** Leaves out a declared schedule that no executor declares: its decorator was deleted, so it doesn't fire. */
export function unservedSchedules(
  lanes: readonly RecurringLane[],
  executors: readonly ExecutorSnapshot[],
): UnknownJobs[] {
  const declaredIds = new Set(executors.flatMap(({ schedules = [] }) => schedules));
  const isServed = (lane: LaneName) => executors.some(executor => serves(executor, lane));
  const unserved = lanes
    .filter(({ declaredId }) => declaredId === null || declaredIds.has(declaredId))
    .filter(lane => lane.isRefused || !isServed(lane));

  return Array.from(Map.groupBy(unserved, laneText).values(), same => {
    const { queue, name, version } = same[0]!;
    const schedules = same.reduce((sum, { count }) => sum + count, 0);
    return {
      queue,
      name,
      version,
      queued: 0,
      schedules,
      ...(same.every(lane => lane.isRefused) && { isRefused: true as const }),
    };
  });
}

type LaneName = Pick<Lane, 'queue' | 'name' | 'version'>;

function laneText({ queue, name, version }: LaneName): string {
  return JSON.stringify([queue, name, version]);
}

/** Whether an executor takes jobs of this definition from this queue. */
export function serves(
  { queues, definitions }: Pick<ExecutorSnapshot, 'queues' | 'definitions'>,
  { queue, name, version }: Pick<UnknownJobs, 'queue' | 'name' | 'version'>,
): boolean {
  return (
    (queues?.includes(queue) ?? true) &&
    (definitions?.some(known => known.name === name && known.version === version) ?? true)
  );
}

/** @param isAsked lanes (combinations of queue and definition) for which it returns false needn't be counted */
async function queuedJobs(
  store: Queries,
  isAsked: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean,
): Promise<UnknownJobs[]> {
  const list = await store.lanes(isAsked);
  if (list.isMore) {
    const counts = await store.counts({ states: ['queued'] });
    return counts.map(({ queue, name, version, count }) => ({ queue, name, version, queued: count }));
  }

  return list.lanes.map(({ queue, name, version, due, scheduled, hasMoreDue, hasMoreScheduled }) => {
    const isMore = hasMoreDue || hasMoreScheduled;
    return { queue, name, version, queued: due + scheduled, ...(isMore && { isMore }) };
  });
}
