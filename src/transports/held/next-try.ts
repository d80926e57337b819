import type { Backoff } from '../../core/loops/waiting.ts';
import type { TryResult } from '../../unit-of-work/broker-inbox.ts';
import type { DeliveryHandle } from '../source.ts';

/**
 * - `requeue`: return the message now, for the broker to redeliver after the delay.
 * - `wait_and_requeue`: hold it for the delay, then return it. The redelivery counts towards the queue's delivery
 *   limit.
 * - `wait`: hold it for the delay, then try it again without a redelivery.
 */
export interface NextTry {
  readonly kind: 'requeue' | 'wait_and_requeue' | 'wait';
  readonly afterMs: number;
}

const longestWaitMs = 600_000;
const shortestPollMs = 250;

/**
 * Decides how to retry a message. Only one without an ordering key is requeued: one with a key would lose its position
 * among the messages with that key.
 */
export function nextTryFor(
  result: TryResult,
  hasKey: boolean,
  open: DeliveryHandle | undefined,
  polls: Backoff,
): NextTry {
  // Timers can fire a little early.
  const dueMs = 'retryAt' in result ? Math.max(result.retryAt.getTime() - Date.now(), 0) + 5 : Infinity;
  if (!hasKey && open === undefined) {
    // The delivery has already been returned to the broker.
    return { kind: 'requeue', afterMs: 0 };
  }
  if (result.outcome !== 'failed' && result.outcome !== 'snoozed') {
    // Poll, because another process that is handling the message may finish long before its lease ends.
    return { kind: 'wait', afterMs: Math.max(Math.min(dueMs, polls.next()), shortestPollMs) };
  }

  polls.reset();
  const isFailure = result.outcome === 'failed';
  if (!hasKey && open?.canDelay && (isFailure || !open.isLast)) {
    return { kind: 'requeue', afterMs: dueMs };
  }
  return { kind: !hasKey && isFailure ? 'wait_and_requeue' : 'wait', afterMs: Math.min(dueMs, longestWaitMs) };
}
