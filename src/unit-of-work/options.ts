import { durationMs, timerMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy, type RetryPolicy } from '../core/job/retry-policy.ts';

/** The `unitOfWork` option of `Jobs`. */
export interface UnitOfWorkOptions {
  /**
   * How long a delivery holds its message without renewing the lease. The lease is renewed every third of this time. On
   * SQLite it can't be renewed, so it must be longer than the slowest callback.
   * @default '60s'
   */
  readonly lease?: Duration;
  /**
   * How many times a failed message is retried. One more failure dead-letters it. A crash counts as a failure, but the
   * first one never dead-letters a message.
   * @default 10
   */
  readonly maxFailures?: number;
  /** The backoff between retries of a message. @default exponential: 2 s, factor 2, at most 10 min, jitter 0.2 */
  readonly retry?: Omit<RetryPolicy, 'lifetime' | 'timeouts'>;
  /**
   * How long `consume` waits before it returns `busy`, when another delivery holds the message or its retry isn't due
   * yet. This prevents a busy loop with a broker that redelivers immediately.
   * @default '5s'
   */
  readonly busyWait?: Duration;
  /** The poll interval during `busyWait`. @default '1s' */
  readonly busyCheckEvery?: Duration;
}

export interface ResolvedUnitOfWorkOptions {
  readonly leaseMs: number;
  readonly maxFailures: number;
  readonly retry: ResolvedRetryPolicy;
  readonly busyWaitMs: number;
  readonly busyCheckEveryMs: number;
}

const knownOptions: ReadonlyArray<keyof UnitOfWorkOptions> = [
  'lease', 'maxFailures', 'retry', 'busyWait', 'busyCheckEvery',
]; // prettier-ignore

/** @throws InvalidOptionError */
export function resolveUnitOfWorkOptions(options: UnitOfWorkOptions = {}): ResolvedUnitOfWorkOptions {
  checkKnown(options, knownOptions, 'unitOfWork.');
  const { lease = '60s', maxFailures = 10, retry = {}, busyWait = '5s', busyCheckEvery = '1s' } = options;

  return Object.freeze({
    leaseMs: timerMs(lease, 'lease', 1000),
    maxFailures: checkedInteger('maxFailures', maxFailures, 0, 1_000_000),
    retry: checkedRetry(retry),
    busyWaitMs: durationMs(busyWait, 'busyWait'),
    busyCheckEveryMs: timerMs(busyCheckEvery, 'busyCheckEvery', 1),
  });
}

function checkedRetry(retry: RetryPolicy | false): ResolvedRetryPolicy {
  if (typeof retry === 'object' && retry !== null && 'lifetime' in retry) {
    throw new InvalidOptionError('retry.lifetime', 'be omitted (messages have no lifetime)', retry.lifetime);
  }
  if (typeof retry === 'object' && retry !== null && 'timeouts' in retry) {
    throw new InvalidOptionError('retry.timeouts', 'be omitted (messages have no timeout)', retry.timeouts);
  }
  const resolved = resolveRetryPolicy(retry);
  if (resolved === false) {
    throw new InvalidOptionError('retry', 'be a retry policy (to disable retries, use `maxFailures: 0`)', retry);
  }

  return resolved;
}
