import type { Micros } from '../../../core/basics/time.ts';
import type { ClaimAnswer, ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { QueueClaimRequest } from '../../../core/contracts/store.ts';
import { isFresh, isRequestedBy, maxLanes } from './lane-cache.ts';
import { earliest, type PolledLane } from './polled-lane.ts';

interface PolledQueue {
  readonly lanes: readonly PolledLane[];
  readonly since: Micros;
  readonly until: Micros;
}

/**
 * The lanes that the poll query last found in each queue of an executor with a concurrency per queue. Such an executor
 * claims from one queue at a time, so without this cache it would poll all its queues for every few jobs.
 */
export class QueueLaneCache {
  readonly #queues = new Map<string, PolledQueue>();

  /** Records a poll of `queues`. Those with a concurrency limit or with too many lanes for one claim aren't cached. */
  polled(queues: readonly string[], seen: readonly PolledLane[], since: Micros, until: Micros): void {
    for (const queue of queues) {
      const lanes = seen.filter(lane => lane.queue === queue);
      if (lanes.length > maxLanes || lanes.some(lane => lane.hasConcurrencyLimit || lane.isCutoff)) {
        this.#queues.delete(queue);
      } else {
        this.#queues.set(queue, { lanes, since, until });
      }
    }
  }

  /**
   * Claims from the first queue of `slotsByQueue` that had due jobs.
   *
   * @returns null if a poll is needed
   */
  async claim(
    request: QueueClaimRequest,
    now: Micros,
    claim: (request: ClaimRequest, due: readonly PolledLane[]) => Promise<Pick<ClaimAnswer, 'attempts'>>,
  ): Promise<ClaimAnswer | null> {
    const slotsByQueue = request.slotsByQueue!;
    const polled = [...slotsByQueue.keys()].map(queue => this.#queues.get(queue));
    if (request.limit < 1 || !polled.every((each): each is PolledQueue => each !== undefined && isFresh(each, now))) {
      return null;
    }

    const lanes = polled.flatMap(each => each.lanes);
    const isDue = (lane: PolledLane) => lane.first.nextRunAt <= now;
    const queue = lanes.find(isDue)?.queue;
    // Earlier claims have taken an unknown number of jobs from each lane, so this one reads all due lanes of the queue.
    const due = lanes.filter(lane => lane.queue === queue && isDue(lane));
    if (queue === undefined || !due.every(isRequestedBy(request))) {
      return null;
    }

    const slots = slotsByQueue.get(queue)!;
    const limit = Math.min(request.limit, slots);
    const { attempts } = await claim({ ...request, limit }, due);
    if (attempts.length < limit) {
      this.#queues.delete(queue);
    }

    // The cache can't know of jobs that were added since the poll, so ask again when it expires.
    const expiry = Math.min(...polled.map(({ until }) => until));
    const others = earliest(lanes.filter(lane => lane.queue !== queue)) ?? expiry;
    const nextDueAt = attempts.length < slots ? now : Math.min(others, expiry);

    return attempts.length === 0 ? null : { attempts, nextDueAt, isHeldBack: false };
  }
}
