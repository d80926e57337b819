import { delayInMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError, isJobsError } from '../basics/errors.ts';
import type { KeyInProgressError, RetryAfterError, SnoozeError } from '../basics/handler-errors.ts';
import { microsOf, microsOfMs, type Micros } from '../basics/time.ts';
import { withCauses } from '../basics/with-causes.ts';

/** The class of a handler's error, which decides whether and when the job is retried. */
export type ErrorClass =
  | { readonly kind: 'transient' }
  | { readonly kind: 'permanent' }
  | { readonly kind: 'result_invalid' }
  | { readonly kind: 'throttled'; readonly at: Micros; readonly isMinimum?: true }
  | { readonly kind: 'snoozed'; readonly at: Micros };

/**
 * Classifies a thrown value by the outermost of this library's errors in it, its causes, or the errors of an
 * AggregateError. Accepts any value and never throws. Programming errors such as TypeError count as transient, so a bad
 * deployment that is fixed while retries remain loses no job.
 */
export function classify(error: unknown, now: Micros): ErrorClass {
  for (const candidate of withCauses(error)) {
    const found = classOf(candidate, now);
    if (found !== null) {
      return found;
    }
  }

  return { kind: 'transient' };
}

function classOf(error: unknown, now: Micros): ErrorClass | null {
  try {
    if (!isJobsError(error)) {
      return null;
    }
    switch (error.code) {
      case 'PERMANENT':
        return { kind: 'permanent' };
      case 'RESULT_INVALID':
        return { kind: 'result_invalid' };
      case 'RETRY_AFTER':
        return {
          kind: 'throttled',
          at: instantOf((error as RetryAfterError).after, now),
          ...('isMinimum' in error && { isMinimum: true }),
        };
      case 'SNOOZE':
      case 'KEY_IN_PROGRESS':
        return { kind: 'snoozed', at: instantOf((error as SnoozeError | KeyInProgressError).delay, now) };
      default:
        return null;
    }
  } catch {
    // Ignore a proxy whose traps throw, and an error with an invalid delay.
    return null;
  }
}

function instantOf(delay: Duration | Date, now: Micros): Micros {
  const at = delay instanceof Date ? microsOf(delay) : now + microsOfMs(delayInMs(delay, 'delay'));
  if (Number.isNaN(at)) {
    throw new InvalidOptionError('delay', 'be a valid Date', delay);
  }

  return Math.max(now, at);
}
