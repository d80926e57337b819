import { asDate, type Instant } from '../input/instant.ts';
import { isInstant, microsOf } from './clock.ts';
import { delayInMs, type Duration } from './duration.ts';
import { describeKey, InvalidOptionError, JobsError } from './errors.ts';
import type { JobKey } from './job-key.ts';

/**
 * Throw this from a handler when a retry wouldn't help. The job fails permanently with the reason `permanent_error`,
 * and frees its ordered key.
 */
export class PermanentError extends JobsError {
  readonly code = 'PERMANENT';
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const freesKeyField = Symbol.for('mikro-orm-jobs.error.freesKey');

/** The library's own `PermanentError`. The program hasn't decided to give up, so it frees no ordered key. */
export function permanentRefusal(message: string, options?: ErrorOptions): PermanentError {
  return withFreesKey(new PermanentError(message, options), false);
}

export function withFreesKey<E extends JobsError>(error: E, value: boolean): E {
  return Object.defineProperty(error, freesKeyField, { value });
}

/** Whether the error is the program's own `PermanentError`, or the stored failure of a step that threw one. */
export function freesKey(error: JobsError & { readonly [freesKeyField]?: boolean }): boolean {
  return error[freesKeyField] ?? error.code === 'PERMANENT';
}

/**
 * Throw this from a handler to set the time of the retry, for example from the `Retry-After` header of an HTTP 429. It
 * uses up an attempt and counts as a failure with the reason `throttled`. The delay is never shortened: if it exceeds
 * both a day and `retry.cap`, or ends after `retry.lifetime`, the work fails instead.
 */
export class RetryAfterError extends JobsError {
  readonly code = 'RETRY_AFTER';
  readonly after: Duration | Date;

  constructor(after: Duration | Instant, message = 'the handler asked to be retried later', options?: ErrorOptions) {
    super(message, options);
    this.after = checkedDelay('after', after);
  }
}

/**
 * A `RetryAfterError` for a time that a remote server asked for. It never shortens the retry policy's backoff, or
 * `Retry-After: 0` would use up all attempts at once.
 */
export function retryNoEarlierThan(at: Duration | Date, message: string): RetryAfterError {
  return Object.assign(new RetryAfterError(at, message), { isMinimum: true });
}

/**
 * Throw this from a handler that can't do its work yet. The job runs again after the delay, or at the given time. A
 * snooze isn't a failure and doesn't use up an attempt.
 */
export class SnoozeError extends JobsError {
  readonly code = 'SNOOZE';
  readonly delay: Duration | Date;

  constructor(delay: Duration | Instant, message = 'the handler asked to be called later') {
    super(message);
    this.delay = checkedDelay('delay', delay);
  }
}

/**
 * The stored payload doesn't match the definition's schema, or a manual edit made the job's row unreadable. The handler
 * isn't called. The job waits for another release, or fails with the reason `payload_invalid`.
 */
export class PayloadInvalidError extends JobsError {
  readonly code = 'PAYLOAD_INVALID';
}

/**
 * The return value of a handler or a `job.once` callback can't be stored: it doesn't match the definition's `result`,
 * isn't JSON, or is too large. The job fails with the reason `result_invalid`.
 */
export class ResultInvalidError extends JobsError {
  readonly code = 'RESULT_INVALID';
}

/**
 * Thrown by `job.once` while another attempt is running the callback for this key. If the handler doesn't catch it, the
 * job runs again after `delay` and gets the stored result. This isn't a failure and doesn't use up an attempt.
 */
export class KeyInProgressError extends JobsError {
  readonly code = 'KEY_IN_PROGRESS';
  readonly job: JobKey;
  readonly key: string;
  readonly delay: Duration;

  constructor(job: JobKey, key: string, delay: Duration) {
    super(
      `Job ${describeKey(job)} found another attempt working under the key "${key}", and will run again to get its result.`,
    );
    this.job = job;
    this.key = key;
    this.delay = delay;
  }
}

function checkedDelay(option: string, delay: Duration | Instant): Duration | Date {
  if (!isInstant(delay)) {
    delayInMs(delay, option);
    return delay;
  }
  if (Number.isNaN(microsOf(delay))) {
    throw new InvalidOptionError(option, 'be a valid Date', delay);
  }

  return asDate(delay);
}
