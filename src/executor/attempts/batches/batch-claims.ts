import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { NotifiedLane } from '../../../core/contracts/claims.ts';
import type { ClaimRequest, JobStore } from '../../../core/contracts/job-store.ts';
import type { FillRequest, NotifiedClaimAnswer } from '../../../core/contracts/store.ts';
import { maxBatchBytes } from '../../../core/job/batching.ts';

/** Bounds a claim's latency. A batch of a larger `size` is still filled. */
const maxFilled = 500;

/** The first attempts of batch handlers among those of a claim, by definition and queue. */
export function batchableOf(attempts: readonly Attempt[], sizeOf: (attempt: Attempt) => number): Attempt[][] {
  const groups = new Map<string, Attempt[]>();
  for (const attempt of attempts.filter(each => each.attempt === 1 && sizeOf(each) > 1)) {
    const key = `${attempt.queue}\0${attempt.name}\0${attempt.version}`;
    if (groups.get(key)?.push(attempt) === undefined) groups.set(key, [attempt]);
  }

  return [...groups.values()];
}

/** How many jobs with payloads like these fit into a batch. Any more would only wait in memory. */
export function fittingSize(claimed: readonly Attempt[], size: number): number {
  const bytes = claimed.reduce((sum, { payload }) => sum + Buffer.byteLength(payload), 0);
  return Math.max(1, Math.min(size, Math.floor((maxBatchBytes * claimed.length) / bytes)));
}

/**
 * Claims more jobs like `claimed`, up to a batch for each of their slots. It takes no lower priority, which would
 * overtake other definitions, and no crash suspects, which must wait in the queue.
 *
 * @param claimed attempts of one definition and queue
 */
export async function claimToFill(
  store: Pick<JobStore, 'claim'>,
  executor: Pick<ClaimRequest, 'executorId' | 'definitions'>,
  claimed: readonly Attempt[],
  size: number,
): Promise<Attempt[]> {
  const { queue, name, version } = claimed[0]!;
  const limit = Math.min(claimed.length, Math.ceil(maxFilled / size)) * size - claimed.length;
  if (limit < 1) {
    return [];
  }

  const priority = Math.min(...claimed.map(each => each.priority));
  const since = Math.min(...claimed.map(each => each.scheduledFor));
  const lane: NotifiedLane = { queue, name, version, priority, since, count: limit };
  const request: FillRequest = {
    executorId: executor.executorId,
    definitions: executor.definitions.filter(each => each.name === name && each.version === version),
    queues: [queue],
    limit,
    maxSuspicion: 'none',
    minPriority: priority,
  };
  const { attempts, isExhausted }: NotifiedClaimAnswer = await store.claim({ ...request, lanes: [lane] });

  // Naming the lane saves the poll query, but yields no jobs that a limit applies to.
  return attempts.length > 0 || isExhausted ? attempts : (await store.claim(request)).attempts;
}
