import { microsOfMs, type Micros } from '../basics/clock.ts';
import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import type { FailureReason } from './states.ts';

/** The `expiresAfter` option of a definition. */
export interface Expiry {
  readonly afterMs: number;
  /** A job with steps expires only before its first attempt, because a workflow must be able to finish or compensate. */
  readonly hasSteps: boolean;
}

/** Below this, the latency of a healthy executor would expire jobs. */
const shortestMs = 1000;

/** Expiry shares the reason of the other deadline, `retry.lifetime`. Stored rows and users' filters have this value. */
export const expiryReason = 'retry_lifetime_expired' satisfies FailureReason;

/** How the stored error of an expired job begins. */
export const expiryPrefix = 'Expired:';

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const expiryField = Symbol.for('mikro-orm-jobs.definition.expiry');

/** @throws InvalidOptionError */
export function checkedExpiry(expiresAfter: Duration | undefined, hasSteps: boolean): Expiry | undefined {
  if (expiresAfter === undefined) {
    return undefined;
  }

  const afterMs = durationMs(expiresAfter, 'expiresAfter');
  if (afterMs < shortestMs) {
    throw new InvalidOptionError('expiresAfter', "be at least '1s' (a number means milliseconds)", expiresAfter);
  }

  return Object.freeze({ afterMs: Math.round(afterMs), hasSteps });
}

/** The internal fields of a definition with this expiry. */
export function expiryFields(expiry: Expiry | undefined): object {
  return expiry === undefined ? {} : { [expiryField]: expiry };
}

/** Undefined without `expiresAfter`. */
export function expiryOf(definition: object): Expiry | undefined {
  return (definition as { readonly [expiryField]?: Expiry })[expiryField];
}

/** Jobs that were due before the returned time are too late at `now`. */
export function expiryCutoff({ afterMs }: Expiry, now: Micros): Micros {
  return now - microsOfMs(afterMs);
}

/** Whether a queued job must expire instead of starting at `now`. */
export function isTooLate(
  { nextRunAt, attemptCount }: { readonly nextRunAt: Micros; readonly attemptCount: number },
  expiry: Expiry,
  now: Micros,
): boolean {
  return nextRunAt < expiryCutoff(expiry, now) && !(expiry.hasSteps && attemptCount > 0);
}

/** The stored error of an expired job. It omits the job's own times, so that a definition's dead letters form one group. */
export function expiryMessage({ afterMs }: Expiry): string {
  return `${expiryPrefix} the job didn't start within ${afterMs / 1000} s of its due time (expiresAfter).`;
}
