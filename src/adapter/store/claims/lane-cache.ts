import type { Micros } from '../../../core/basics/time.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import { byFirstJob, type FirstJob, type PolledLane } from './polled-lane.ts';
import type { Lane, LanePosition } from '../../sql/dialect.ts';

/**
 * Cached lanes (queue + name + version + priority) from which the last claim got as many jobs as it asked for, and the
 * period in which they can be claimed from without another poll query (the query that finds the lanes with due jobs).
 */
export interface LaneCache {
  /** Sorted by each lane's next job as the poll query saw it: highest priority, then earliest due time, then oldest. */
  readonly lanes: readonly PolledLane[];
  /** How many of the first `lanes` the claims have reached. The due times of their next jobs are unknown. */
  readonly begun: number;
  /** The due and creation times of the last claimed job, where the next claim resumes. Only for a single lane. */
  readonly from: LanePosition | null;
  readonly isHeldBack: boolean;
  readonly since: Micros;
  readonly until: Micros;
}

/** Lanes per claim, each of which costs an index lookup. */
export const maxLanes = 200;

const minCacheTtl: Micros = 50_000;
const maxCacheTtl: Micros = 10_000_000;

/**
 * Whether lanes can be cached. Not if a concurrency limit can make a claim pass over some of them for others, because
 * `cacheAfter` would take those for empty.
 */
export function isCacheable(lanes: readonly PolledLane[]): boolean {
  return lanes.every(lane => !lane.hasConcurrencyLimit) || lanes.every(lane => lane.queue === lanes[0]!.queue);
}

/**
 * When cached lanes expire. The poll query slows down as lanes are added, so they last at least as long as it took,
 * which limits polling to half of the time. The upper bound covers a clock that jumped forward or a suspended machine.
 */
export function cacheExpiry(askedAt: Micros, answeredAt: Micros): Micros {
  return answeredAt + Math.min(Math.max(minCacheTtl, answeredAt - askedAt), maxCacheTtl);
}

/**
 * Whether the cache can still be used. Also false after the clock was set back. Otherwise uncached lanes would starve
 * until it caught up.
 */
export function isFresh({ since, until }: Pick<LaneCache, 'since' | 'until'>, now: Micros): boolean {
  return now >= since && now < until;
}

/** Whether a cached lane matches the request. An executor always sends the same request, but other callers may not. */
export function isRequestedBy({ definitions, queues }: ClaimRequest): (lane: Lane) => boolean {
  const keyOf = ({ name, version }: Pick<Lane, 'name' | 'version'>) => `${name.length}:${name}${version}`;
  const keys = new Set(definitions.map(keyOf));
  const served = queues === null ? null : new Set(queues);

  return lane => (served?.has(lane.queue) ?? true) && keys.has(keyOf(lane));
}

/**
 * The lanes that are certain to contain the next `limit` jobs. Null if they exceed `maxLanes`, which calls for a new
 * poll query.
 */
export function lanesOfNext({ lanes, begun }: LaneCache, limit: number): readonly PolledLane[] | null {
  const count = Math.min(lanes.length, begun + limit);
  return count > maxLanes ? null : lanes.slice(0, count);
}

/**
 * Updates the cache after a claim that got all the jobs it asked for. Lanes with a higher priority than its last job
 * must be empty, so they are dropped. Lanes whose first job comes after its last job are untouched.
 *
 * @param last null if the jobs weren't claimed in the order of their due times
 */
export function cacheAfter(cache: LaneCache, last: FirstJob | null): LaneCache {
  if (last === null) {
    return cache;
  }

  const lanes = cache.lanes.filter(({ priority }) => priority <= last.priority);
  const begun = lanes.findLastIndex(lane => byFirstJob(lane, last) <= 0) + 1;
  const stillBegun = cache.begun - (cache.lanes.length - lanes.length);

  return { ...cache, lanes, begun: Math.max(begun, stillBegun), from: lanes.length === 1 ? last.first : null };
}
