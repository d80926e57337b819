import type { Micros } from '../../../core/basics/time.ts';
import type { ClaimAnswer, ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { QueueClaimRequest } from '../../../core/contracts/store.ts';
import { dueInOrder, earliest, type PolledLane } from './polled-lane.ts';

/**
 * Claims from the first queue of `slotsByQueue` that yields jobs. One queue per claim keeps the claim atomic: no job is
 * `running` while the statement for another queue waits for a lock, or fails.
 *
 * @param lanes the poll query's lanes that have capacity, of all requested queues
 * @returns null if a queue yielded nothing, but the poll query left out its lower priorities
 */
export async function claimFromOneQueue(
  request: QueueClaimRequest,
  lanes: readonly PolledLane[],
  now: Micros,
  claim: (request: ClaimRequest, due: readonly PolledLane[]) => Promise<Pick<ClaimAnswer, 'attempts'>>,
): Promise<Pick<ClaimAnswer, 'attempts' | 'nextDueAt'> | null> {
  let isCutoff = false;

  for (const [queue, slots] of request.slotsByQueue!) {
    const limit = Math.min(request.limit, slots);
    const isInQueue = (lane: PolledLane) => lane.queue === queue;
    const due = dueInOrder(lanes.filter(isInQueue), now, limit);
    const { attempts } = due.length === 0 ? { attempts: [] } : await claim({ ...request, limit }, due);
    if (attempts.length > 0) {
      return { attempts, nextDueAt: attempts.length < slots ? now : earliest(lanes.filter(lane => !isInQueue(lane))) };
    }
    isCutoff ||= due.some(lane => lane.isCutoff);
  }

  return isCutoff ? null : { attempts: [], nextDueAt: earliest(lanes) };
}
