import type { AttemptRef } from '../core/contracts/attempt.ts';
import type { ClaimKeyAnswer } from '../core/contracts/idempotency-store.ts';
import { microsOfMs, type Micros } from '../core/basics/clock.ts';
import type { Handle } from './harness.ts';
import type { ManualClock } from './manual-clock.ts';

// Calls and expected results for the idempotency key tests. Claims and results expire after a minute.

export const claimed: ClaimKeyAnswer = { answer: 'claimed' };
export const inProgress: ClaimKeyAnswer = { answer: 'in_progress' };
export const lost: ClaimKeyAnswer = { answer: 'lost' };
export const completed = (value: string | null): ClaimKeyAnswer => ({ answer: 'completed', value });

const minute = microsOfMs(60_000);

interface On extends Pick<Handle, 'idempotency'> {
  readonly clock: ManualClock;
}

export function claim(
  { idempotency, clock }: On,
  attempt: AttemptRef,
  key = 'charge',
  expiresAt: Micros = clock.now() + minute,
): Promise<ClaimKeyAnswer> {
  return idempotency.claimKey(attempt, key, expiresAt);
}

/** Stores `value` as the result of the idempotency key `charge`. */
export function complete(
  { idempotency, clock }: On,
  attempt: AttemptRef,
  value: string | null = '1',
  expiresAt: Micros = clock.now() + minute,
): Promise<'completed' | 'lost'> {
  return idempotency.completeKey(attempt, 'charge', value, expiresAt);
}

export async function mapSequentially<T, R>(
  items: readonly T[],
  call: (item: T, index: number) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  for (const [index, item] of items.entries()) {
    results.push(await call(item, index));
  }

  return results;
}
