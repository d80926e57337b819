import { classify } from '../core/attempts/settlement.ts';
import { retryDelayMs } from '../core/job/retry-policy.ts';
import { latestInstant, microsOfMs, type Micros } from '../core/basics/clock.ts';
import type { ResolvedUnitOfWorkOptions } from './options.ts';

/** What happens to an incoming message after its `jobs.unitOfWork.consume()` callback has thrown. */
export type Verdict =
  { readonly kind: 'failed' | 'snoozed'; readonly nextAttemptAt: Micros } | { readonly kind: 'dead_lettered' };

const hourInMs = 3_600_000;

/** Decides between snooze, retry and dead letter. A pure function. @param random from 0 (inclusive) to 1 */
export function verdictFor(
  error: unknown,
  failuresBefore: number,
  { maxFailures, retry }: Pick<ResolvedUnitOfWorkOptions, 'maxFailures' | 'retry'>,
  now: Micros,
  random: number,
): Verdict {
  const asked = classify(error, now);
  const failures = failuresBefore + 1;

  if (asked.kind === 'snoozed') {
    return { kind: 'snoozed', nextAttemptAt: Math.min(asked.at, latestInstant) };
  }
  if (asked.kind === 'permanent' || failures > maxFailures) {
    return { kind: 'dead_lettered' };
  }

  const longest = now + microsOfMs(Math.max(retry.capMs, hourInMs));
  const afterBackoff = now + microsOfMs(retryDelayMs(retry, failures, random));
  const nextAttemptAt =
    asked.kind === 'throttled'
      ? Math.max(Math.min(asked.at, longest), asked.isMinimum ? afterBackoff : now)
      : afterBackoff;

  return { kind: 'failed', nextAttemptAt };
}
