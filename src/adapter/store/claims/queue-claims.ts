import type { Micros } from '../../../core/basics/clock.ts';
import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { ClaimAnswer } from '../../../core/contracts/job-store.ts';
import type { QueueClaimRequest } from '../../../core/contracts/store.ts';
import type { Claimed, LaneClaims, QueueShare } from './lane-claims.ts';
import {
  cacheAfter,
  dueInOrder,
  earliest,
  hasCapacity,
  isFresh,
  isRequestedBy,
  lanesOfNext,
  maxLanes,
  type DefinedLimits,
  type LaneCache,
  type PolledLane,
} from './lanes.ts';

/** Claims from the lanes of one queue, within its concurrency limit and those of its keys. */
type ClaimDue = (
  request: QueueClaimRequest,
  due: readonly PolledLane[],
  now: Micros,
  isCached: boolean,
) => Promise<Claimed>;

interface Served {
  readonly attempts: Attempt[];
  /** The queues that have no slot left. */
  readonly filled: ReadonlySet<string>;
}

/**
 * The claims of one executor with a concurrency per queue. Each queue has its own `LaneCache`, because a poll leaves out
 * the queues that are full.
 *
 * Queues are served in the order of `slotsByQueue`, and consecutive ones share a claim. A queue with a concurrency limit
 * or limit keys is claimed alone, so that no job is `running` while another queue's statement waits for a lock.
 */
export class QueueClaims {
  /** By queue. */
  readonly caches = new Map<string, LaneCache>();
  readonly #lanes: LaneClaims;
  readonly #limits: DefinedLimits;
  readonly #claimDue: ClaimDue;

  constructor(lanes: LaneClaims, limits: DefinedLimits, claimDue: ClaimDue) {
    this.#lanes = lanes;
    this.#limits = limits;
    this.#claimDue = claimDue;
  }

  /** @returns null if a poll is needed */
  async claimCached(request: QueueClaimRequest, now: Micros): Promise<ClaimAnswer | null> {
    const caches = request.queues!.map(queue => this.caches.get(queue));
    const isUsable = (cache?: LaneCache): cache is LaneCache =>
      cache !== undefined &&
      isFresh(cache, now) &&
      cache.lanes.length <= maxLanes &&
      isRequestedBy(cache, { definitions: request.definitions, queues: cache.polledFor.queues });
    if (request.limit < 1 || !caches.every(isUsable)) {
      return null;
    }

    const { attempts, filled } = await this.#claim(request, now, true);
    const hasMore = caches.some(({ lanes }) => lanes.length > 0 && !filled.has(lanes[0]!.queue));
    // The caches can't know of jobs that were added since the poll, so ask again when the first expires.
    const nextDueAt = hasMore ? now : Math.min(...caches.map(({ until }) => until));

    return attempts.length === 0 ? null : { attempts, nextDueAt, isHeldBack: false };
  }

  /**
   * @param seen the poll query's lanes, of all requested queues that aren't paused
   * @returns null if no job started, but the poll query left out lower priorities
   */
  async claimPolled(
    request: QueueClaimRequest,
    seen: readonly PolledLane[],
    now: Micros,
    until: Micros,
  ): Promise<Pick<ClaimAnswer, 'attempts' | 'nextDueAt'> | null> {
    this.#polled(request, seen, now, until);
    const { attempts, filled } = await this.#claim(request, now, false);
    const left = seen.filter(lane => hasCapacity(lane) && !filled.has(lane.queue));
    const isCutoff = left.some(lane => lane.isCutoff && lane.first.nextRunAt <= now);

    return attempts.length === 0 && isCutoff ? null : { attempts, nextDueAt: earliest(left) };
  }

  #polled(request: QueueClaimRequest, seen: readonly PolledLane[], now: Micros, expiry: Micros): void {
    const byQueue = new Map(request.queues!.map(queue => [queue, [] as PolledLane[]]));
    seen.forEach(lane => byQueue.get(lane.queue)!.push(lane));

    for (const [queue, slots] of request.slotsByQueue!) {
      const all = byQueue.get(queue)!;
      const lanes = dueInOrder(all.filter(hasCapacity), now, Math.min(request.limit, slots));
      const nextDueAt = earliest(all.filter(({ first }) => first.nextRunAt > now)) ?? expiry;
      const polledFor = { definitions: request.definitions, queues: [queue] };
      const isComplete = all.length <= maxLanes && all.every(lane => hasCapacity(lane) && !lane.isCutoff);
      const until = isComplete ? Math.min(expiry, nextDueAt) : now;
      this.caches.set(queue, { lanes, begun: 0, from: null, isHeldBack: false, since: now, until, polledFor });
    }
  }

  /** Claims from the first group of queues that yields jobs. */
  async #claim(request: QueueClaimRequest, now: Micros, isCached: boolean): Promise<Served> {
    const attempts: Attempt[] = [];
    const filled = new Set<string>();

    for (const shares of this.#groupsOf(request, isCached)) {
      const { lanes, limit } = shares[0]!;
      const results =
        shares.length === 1
          ? [await this.#claimDue({ ...request, limit }, lanes, now, isCached)]
          : await this.#lanes.fromQueues(request, shares, now);

      shares.forEach((share, index) => {
        const claimed = results[index]!;
        attempts.push(...claimed.attempts);
        this.#claimed(share, claimed);
        if (claimed.attempts.length === request.slotsByQueue!.get(share.queue)) {
          filled.add(share.queue);
        }
      });
      // After a miss, only a poll can tell whether it is the next group's turn.
      if (attempts.length > 0 || isCached) {
        break;
      }
    }

    return { attempts, filled };
  }

  /**
   * The queues with due jobs, in groups that each fit one claim. A group never reaches past a queue that is claimed
   * alone: that queue would starve behind one whose due job stays locked.
   */
  *#groupsOf(request: QueueClaimRequest, isCached: boolean): Generator<QueueShare[]> {
    let shares: QueueShare[] = [];
    let jobCount = 0;
    let laneCount = 0;

    for (const [queue, slots] of request.slotsByQueue!) {
      const cache = this.caches.get(queue)!;
      if (cache.lanes.length === 0) {
        continue;
      }

      const isAlone = !fitsOneStatement(cache.lanes) || this.#limits.includeAny(request.definitions, cache.lanes);
      // After a poll, all lanes are read, because the jobs of the first ones may be locked.
      const lanes = isCached && !isAlone ? lanesOfNext(cache, slots)! : cache.lanes;
      if (shares.length > 0 && (isAlone || jobCount === request.limit || laneCount + lanes.length > maxLanes)) {
        yield shares;
        [shares, jobCount, laneCount] = [[], 0, 0];
      }

      const share = { queue, lanes, limit: Math.min(slots, request.limit - jobCount) };
      if (isAlone) {
        yield [share];
      } else {
        shares.push(share);
        jobCount += share.limit;
        laneCount += lanes.length;
      }
    }

    if (shares.length > 0) {
      yield shares;
    }
  }

  #claimed({ queue, limit }: QueueShare, claimed: Claimed): void {
    const cache = this.caches.get(queue)!;
    this.caches.set(
      queue,
      claimed.attempts.length === limit ? cacheAfter(cache, claimed) : { ...cache, until: cache.since },
    );
  }
}

/** Whether one statement can claim from all lanes of a queue, without a lock on the queue or a deeper poll. */
function fitsOneStatement(lanes: readonly PolledLane[]): boolean {
  return lanes.length <= maxLanes && !lanes.some(lane => lane.hasConcurrencyLimit || lane.isCutoff);
}
