import type { Micros } from '../../../core/basics/clock.ts';
import type { NotifiedLane } from '../../../core/contracts/claims.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { LimitedDefinition } from '../../../core/contracts/limits.ts';
import type { Limit } from '../../../core/job/limit.ts';
import { definitionKeyText } from '../../../core/rules/executor-metadata.ts';
import type { Lane, LanePosition, PolledRow } from '../../sql/dialect.ts';
import type { Nullable, TableRow } from '../../sql/table-rows.ts';

/**
 * A row of the query with which executors poll for jobs: a lane (queue + name + version + priority) with queued jobs,
 * and its queue's settings.
 */
export interface PolledLane extends Lane {
  /** The due and creation times of the lane's first job: the one due earliest, and among those the oldest. */
  readonly first: LanePosition;
  /** Whether the first job is due but can't be started, because it has no attempts left or has a cancel request. */
  readonly isBlocked: boolean;
  /** Whether the poll query left out the lower priorities of this queue and definition. */
  readonly isCutoff: boolean;
  readonly isPaused: boolean;
  readonly maxRunning: number | null;
  /** The number of running jobs in the queue. Counted only if it has a concurrency limit. */
  readonly running: number;
}

export function toLane(row: PolledRow): PolledLane {
  return {
    queue: row.queue,
    name: row.name,
    version: row.version,
    priority: Number(row.priority),
    first: positionOf(row),
    isBlocked: Boolean(row.is_blocked),
    isCutoff: Boolean(row.is_cutoff),
    isPaused: Boolean(row.paused),
    hasConcurrencyLimit: row.max_running !== null,
    maxRunning: row.max_running === null ? null : Number(row.max_running),
    running: Number(row.running),
  };
}

export function positionOf(row: Nullable<TableRow<'job', 'next_run_at' | 'created_at'>>): LanePosition {
  return { nextRunAt: Number(row.next_run_at), createdAt: Number(row.created_at) };
}

/**
 * The lanes with a due job, in `byFirstJob` order. Priorities below a cutoff are dropped, because lanes that the poll
 * query left out may precede them. If a concurrency limit keeps the cutoff's queue from filling a claim of `limit`
 * jobs, only that queue's lanes are dropped: other queues would starve while slots are free.
 */
export function dueInOrder(lanes: readonly PolledLane[], now: Micros, limit: number): PolledLane[] {
  const due = lanes.filter(lane => lane.first.nextRunAt <= now).sort(byFirstJob);
  const cutoffs = due.filter(lane => lane.isCutoff);
  const lowest = cutoffs.find(lane => capacityOf(lane) >= limit)?.priority ?? -Infinity;
  const lowestIn = new Map(cutoffs.reverse().map(({ queue, priority }) => [queue, priority]));

  return due.filter(({ queue, priority }) => priority >= Math.max(lowest, lowestIn.get(queue) ?? -Infinity));
}

export function hasCapacity(lane: PolledLane): boolean {
  return capacityOf(lane) > 0;
}

function capacityOf({ maxRunning, running }: PolledLane): number {
  return (maxRunning ?? Infinity) - running;
}

export type FirstJob = Pick<PolledLane, 'priority' | 'first'>;

/** Orders lanes by their first jobs: highest priority, then earliest due time, then oldest. */
export function byFirstJob(a: FirstJob, b: FirstJob): number {
  return b.priority - a.priority || a.first.nextRunAt - b.first.nextRunAt || a.first.createdAt - b.first.createdAt;
}

export function earliest(lanes: readonly PolledLane[]): Micros | null {
  return lanes.reduce<Micros | null>(
    (soonest, { first }) => (soonest === null || first.nextRunAt < soonest ? first.nextRunAt : soonest),
    null,
  );
}

/** Lanes that share a claim statement. `queue` is null if they have no concurrency limit. */
export interface LaneGroup {
  readonly queue: string | null;
  readonly lanes: readonly Lane[];
}

/**
 * Groups lanes, given in `byFirstJob` order. Within each priority there is one group per queue with a concurrency
 * limit, and one for the rest.
 */
export function groupsByUrgency(due: readonly Lane[]): LaneGroup[] {
  const groups = new Map<string, LaneGroup>();
  for (const lane of due) {
    const queue = lane.hasConcurrencyLimit ? lane.queue : null;
    const key = JSON.stringify([lane.priority, queue]);
    groups.set(key, { queue, lanes: [...(groups.get(key)?.lanes ?? []), lane] });
  }

  return [...groups.values()];
}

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
  readonly polledFor: Served;
}

type Served = Pick<ClaimRequest, 'definitions' | 'queues'>;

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

/** Whether the cached lanes match the request. An executor sends the same arrays each time, but other callers may not. */
export function isRequestedBy({ lanes, polledFor }: LaneCache, { definitions, queues }: Served): boolean {
  if (definitions === polledFor.definitions && queues === polledFor.queues) {
    return true;
  }

  const keys = new Set(definitions.map(definitionKeyText));
  const served = queues === null ? null : new Set(queues);
  return lanes.every(lane => (served?.has(lane.queue) ?? true) && keys.has(definitionKeyText(lane)));
}

/** The notified lanes whose jobs may come before cached ones by priority, and that the cache's poll query asked for. */
export function urgentAmong(notified: readonly NotifiedLane[], { lanes, polledFor }: LaneCache): NotifiedLane[] {
  const { definitions, queues } = polledFor;
  const lowest = lanes.at(-1)?.priority ?? Infinity;

  return notified.filter(
    lane =>
      lane.priority > lowest &&
      (queues?.includes(lane.queue) ?? true) &&
      definitions.some(({ name, version }) => name === lane.name && version === lane.version),
  );
}

/** Adds a notified lane of a queue without a concurrency limit. A claim's statement skips it if the queue is paused. */
export function withLane(cache: LaneCache, { queue, name, version, priority, since = 0 }: NotifiedLane): LaneCache {
  const known = cache.lanes.find(
    lane => lane.priority === priority && lane.queue === queue && lane.name === name && lane.version === version,
  );
  if (known !== undefined && known.first.nextRunAt < since) {
    return cache;
  }

  const added = { ...unrestricted, queue, name, version, priority, first: { nextRunAt: since, createdAt: 0 } };
  const lanes = [...cache.lanes.filter(lane => lane !== known), added].sort(byFirstJob);
  return { ...cache, lanes, begun: cache.begun + 1, from: null };
}

const unrestricted = {
  isBlocked: false,
  isCutoff: false,
  isPaused: false,
  hasConcurrencyLimit: false,
  maxRunning: null,
  running: 0,
};

/**
 * The lanes that are certain to contain the next `limit` jobs. Null if they exceed `maxLanes`, which calls for a new
 * poll query.
 */
export function lanesOfNext({ lanes, begun }: LaneCache, limit: number): readonly PolledLane[] | null {
  const count = Math.min(lanes.length, begun + limit);
  return count > maxLanes ? null : lanes.slice(0, count);
}

/** How far a claim got in the lanes that it was given. */
export interface ClaimEnd {
  /** The claimed job that sorts last. Null if there is none, or if the jobs weren't claimed in the order of due times. */
  readonly last: FirstJob | null;
  /** How many of the first lanes it read. */
  readonly laneCount: number;
}

/**
 * Updates the cache after a claim that got all the jobs it asked for. Lanes with a higher priority than its last job
 * must be empty, so they are dropped. Lanes whose first job comes after its last job are untouched, and so are those
 * that it didn't read: if other executors have taken the first jobs, its last job comes after those of most lanes.
 */
export function cacheAfter(cache: LaneCache, { last, laneCount }: ClaimEnd): LaneCache {
  if (last === null) {
    return cache;
  }

  const lanes = cache.lanes.filter(({ priority }) => priority <= last.priority);
  const dropped = cache.lanes.length - lanes.length;
  const reached = lanes.findLastIndex(lane => byFirstJob(lane, last) <= 0) + 1;
  const begun = Math.max(Math.min(reached, laneCount - dropped), cache.begun - dropped);

  return { ...cache, lanes, begun, from: lanes.length === 1 ? last.first : null };
}

type Definition = Pick<LimitedDefinition, 'name' | 'version'>;

/** The limits of the definitions that claims ask for. An executor sends the same array each time, so it is read once. */
export class DefinedLimits {
  readonly #byRequest = new WeakMap<readonly LimitedDefinition[], Map<string, Limit>>();

  /** Whether one of the lanes belongs to a definition with `limit`. */
  includeAny(definitions: readonly LimitedDefinition[], lanes: readonly Definition[]): boolean {
    const limits = this.#limitsOf(definitions);
    return limits.size > 0 && lanes.some(lane => limits.has(definitionKeyText(lane)));
  }

  of(definitions: readonly LimitedDefinition[], lane: Definition): Limit | undefined {
    return this.#limitsOf(definitions).get(definitionKeyText(lane));
  }

  #limitsOf(definitions: readonly LimitedDefinition[]): Map<string, Limit> {
    let limits = this.#byRequest.get(definitions);
    if (limits === undefined) {
      limits = new Map(
        definitions.flatMap(each => (each.limit ? [[definitionKeyText(each), each.limit] as const] : [])),
      );
      this.#byRequest.set(definitions, limits);
    }

    return limits;
  }
}
