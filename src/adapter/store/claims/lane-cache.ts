import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { PolledLane } from './polled-lane.ts';
import type { LanePosition } from '../../sql/dialect.ts';

/**
 * Cached lanes (queue + name + version + priority) from which the last claim got as many jobs as it asked for, and the
 * period in which they can be claimed from without another poll query (the query that finds the lanes with due jobs).
 */
export interface LaneCache {
  /** Sorted by each lane's next job as the poll query saw it: highest priority, then earliest due time, then oldest. */
  readonly lanes: readonly PolledLane[];
  /** How many of the first `lanes` were already claimed from. The due times of their next jobs are unknown. */
  readonly begun: number;
  /** The due and creation times of the last claimed job, where the next claim resumes. Only for a single lane. */
  readonly from: LanePosition | null;
  readonly isHeldBack: boolean;
  readonly since: Micros;
  readonly until: Micros;
}

/** Lanes per claim. SQLite reads each lane in a separate term of a compound select, which allows at most 500. */
export const maxLanes = 200;

const minCacheTtl: Micros = 50_000;
const maxCacheTtl: Micros = 10_000_000;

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
export function isFresh({ since, until }: LaneCache, now: Micros): boolean {
  return now >= since && now < until;
}

/** Rounds a lane count up to a power of two, because SQLite compiles a separate claim statement for each count. */
export function laneCountFor(count: number): number {
  return Math.min(maxLanes, 2 ** Math.ceil(Math.log2(count)));
}

/**
 * The lanes that are certain to contain the next `limit` jobs. Null if they exceed `maxLanes`, which calls for a new
 * poll query.
 */
export function lanesOfNext({ lanes, begun }: LaneCache, limit: number): readonly PolledLane[] | null {
  const count = Math.min(lanes.length, begun + limit);
  return count > maxLanes ? null : lanes.slice(0, laneCountFor(count));
}

/**
 * Updates the cache after a claim that got all the jobs it asked for. Lanes with a higher priority than its last job
 * must be empty, so they are dropped.
 */
export function cacheAfter(
  cache: LaneCache,
  claimedFrom: number,
  attempts: readonly Attempt[],
  from: LanePosition | null,
): LaneCache {
  const lowest = Math.min(...attempts.map(({ priority }) => priority));
  const emptied = cache.lanes.findIndex(({ priority }) => priority <= lowest);

  return { ...cache, lanes: cache.lanes.slice(emptied), begun: claimedFrom - emptied, from };
}
