import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { isStorable } from '../basics/text.ts';

/** The options of `job.once()`. */
export interface OnceOptions {
  /**
   * How long the result is kept, during which the work isn't repeated; 1 ms to 100 years. Expired keys are deleted
   * about once an hour.
   */
  readonly ttl: Duration;
  /**
   * How long other attempts wait for the one that is running the work; 1 ms to 100 years. After that the work may run
   * twice concurrently, so make this longer than the work can take. After a crash, another attempt takes over as soon
   * as an executor has detected the crash and ended the crashed attempt.
   * @default '1d'
   */
  readonly claimTtl?: Duration;
}

/**
 * The delay before a job rechecks a `job.once()` key that another attempt holds: 2 s after the first attempt, doubling
 * up to a minute. It grows because each check runs the job again, as a new attempt.
 */
export function waitForKeyMs(attempt: number): number {
  return Math.min(60_000, 1000 * 2 ** attempt);
}

/** Validates the arguments of `job.once()`. @throws InvalidOptionError for an invalid key, option or callback */
export function resolveOnce(
  key: unknown,
  options: OnceOptions,
  work: unknown,
): { readonly ttlMs: number; readonly claimTtlMs: number } {
  if (typeof key !== 'string' || key.length === 0 || key.length > 255 || !isStorable(key)) {
    throw new InvalidOptionError('key', 'be a well-formed string of 1 to 255 characters without NUL', key);
  }
  if (typeof options !== 'object' || options === null) {
    throw new InvalidOptionError('options', `be an object such as { ttl: '30d' }`, options);
  }
  if (typeof work !== 'function') {
    throw new InvalidOptionError('work', 'be a function', work);
  }

  checkKnown(options, ['ttl', 'claimTtl']);
  const { ttl, claimTtl = '1d' } = options;
  return { ttlMs: ttlMs('ttl', ttl), claimTtlMs: ttlMs('claimTtl', claimTtl) };
}

function ttlMs(option: string, ttl: Duration): number {
  const ms = durationMs(ttl, option);
  if (ms < 1) {
    throw new InvalidOptionError(option, 'be at least 1 ms', ttl);
  }

  return ms;
}
