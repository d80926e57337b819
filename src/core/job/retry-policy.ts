import { durationMs, storedDuration, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';

/** The exponential backoff between the attempts of a job. All fields are optional. */
export interface RetryPolicy {
  /** The delay after the first failure. @default '2s' */
  readonly base?: Duration;
  /** The multiplier of the delay for each further failure; at least 1. @default 2 */
  readonly factor?: number;
  /** The maximum delay. At least `base`. @default '10m', or `base` if that is longer */
  readonly cap?: Duration;
  /** Randomizes each delay by up to this fraction, 0 to 1. No delay exceeds `cap`. @default 0.2 */
  readonly jitter?: number;
  /** No retry is scheduled later than this after the job was first due. @default no limit except `maxAttempts` */
  readonly lifetime?: Duration;
  /**
   * Whether an attempt that exceeds its `timeout` is retried, once its handler has ended. A handler that is still
   * running after `abortGrace` is abandoned, and its job fails.
   * @default false
   */
  readonly timeouts?: boolean;
}

/** A `RetryPolicy` as it is stored: with defaults applied and durations in milliseconds. */
export interface ResolvedRetryPolicy {
  readonly baseMs: number;
  readonly factor: number;
  readonly capMs: number;
  readonly jitter: number;
  readonly lifetimeMs: number | null;
  /** Present if timeouts are retried. */
  readonly timeouts?: true;
}

const knownOptions: ReadonlyArray<keyof RetryPolicy> = ['base', 'factor', 'cap', 'jitter', 'lifetime', 'timeouts'];
const defaultCapMs = 600_000;

/** `false` means: never retry. */
export function resolveRetryPolicy(policy: RetryPolicy | false = {}): ResolvedRetryPolicy | false {
  if (policy === false) {
    return false;
  }
  checkKnown(policy, knownOptions, 'retry.');

  const { base = '2s', factor = 2, cap, jitter = 0.2, lifetime, timeouts = false } = policy;
  if (typeof timeouts !== 'boolean') {
    throw new InvalidOptionError('retry.timeouts', 'be true or false', timeouts);
  }

  const baseMs = durationMs(base, 'retry.base');
  const resolved: ResolvedRetryPolicy = {
    baseMs,
    factor,
    capMs: cap === undefined ? Math.max(defaultCapMs, baseMs) : durationMs(cap, 'retry.cap'),
    jitter,
    lifetimeMs: lifetime === undefined ? null : durationMs(lifetime, 'retry.lifetime'),
    ...(timeouts && { timeouts }),
  };
  check(resolved);

  return Object.freeze(resolved);
}

/** Validates a retry policy read from the database. @throws InvalidOptionError or TypeError if it is invalid */
export function storedRetryPolicy(stored: unknown): ResolvedRetryPolicy | false {
  if (stored === false) {
    return false;
  }

  const { baseMs, factor, capMs, jitter, lifetimeMs, timeouts } = stored as ResolvedRetryPolicy;
  const policy = {
    baseMs: durationMs(storedDuration(baseMs), 'retry.base'),
    factor,
    capMs: durationMs(storedDuration(capMs), 'retry.cap'),
    jitter,
    lifetimeMs: lifetimeMs ?? null,
    ...(timeouts === true && { timeouts }),
  };
  check(policy);

  return Object.freeze(policy);
}

/**
 * Returns the backoff in ms after `failures` recorded failures. For any number of failures it is finite, at most the
 * cap and, without jitter, never shorter than the previous one.
 * @param random a number from 0 (inclusive) to 1, as from `Math.random()`
 */
export function retryDelayMs(policy: ResolvedRetryPolicy, failures: number, random: number): number {
  // The power overflows after about 1,000 failures. Clamp it, because Infinity times a base of 0 is NaN.
  const growth = Math.min(policy.factor ** Math.max(0, failures - 1), Number.MAX_VALUE);
  const exponential = Math.min(policy.baseMs * growth, policy.capMs);
  const spread = exponential * policy.jitter * (2 * random - 1);

  return Math.round(Math.min(exponential + spread, policy.capMs));
}

function check({ factor, jitter, baseMs, capMs }: ResolvedRetryPolicy): void {
  if (!Number.isFinite(factor) || factor < 1) {
    throw new InvalidOptionError('retry.factor', 'be a number of at least 1', factor);
  }
  if (!Number.isFinite(jitter) || jitter < 0 || jitter > 1) {
    throw new InvalidOptionError('retry.jitter', 'be a number from 0 to 1', jitter);
  }
  if (capMs < baseMs) {
    throw new InvalidOptionError('retry.cap', `be at least \`retry.base\` (${baseMs} ms)`, capMs);
  }
}
