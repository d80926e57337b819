import type { EntityManager } from '@mikro-orm/core';
import { durationMs, timerMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy, type RetryPolicy } from '../core/job/retry-policy.ts';
import type { Message } from '../core/messages/message.ts';

/** The `unitOfWork` option of `Jobs`. */
export interface UnitOfWorkOptions<Em = EntityManager> {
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
  /**
   * Runs around each unit of work, in a new request context with the caller's schema, filters and session context. It can
   * select a message's tenant before it returns `next()`, which runs the transaction. If it throws or omits `next()`, the
   * message fails. It isn't called for a duplicate or a nested `execute()`.
   * @default none: a unit has its caller's tenant
   */
  readonly requestContext?: RequestContextHook<Em>;
}

/** The first argument of the function `unitOfWork.requestContext`. */
export interface UnitRequest<Em = EntityManager> {
  /** A new fork of the caller's EntityManager, without a transaction. The global EntityManager resolves to it. */
  readonly em: Em;
  /** The message that was passed to `consume()`. Null for `execute()`. */
  readonly message: Message | null;
  /** The consumer's name. Null for `execute()`. */
  readonly consumer: string | null;
}

/** A method's type, so that the options for a driver's EntityManager stay assignable to those for any. */
export type RequestContextHook<Em> = {
  enter(request: UnitRequest<Em>, next: () => Promise<unknown>): unknown;
}['enter'];

export interface ResolvedUnitOfWorkOptions<Em = EntityManager> {
  readonly leaseMs: number;
  readonly maxFailures: number;
  readonly retry: ResolvedRetryPolicy;
  readonly busyWaitMs: number;
  readonly busyCheckEveryMs: number;
  readonly requestContext: RequestContextHook<Em> | undefined;
}

const knownOptions: ReadonlyArray<keyof UnitOfWorkOptions> = [
  'lease', 'maxFailures', 'retry', 'busyWait', 'busyCheckEvery', 'requestContext',
]; // prettier-ignore

/** @throws InvalidOptionError */
export function resolveUnitOfWorkOptions<Em>(options: UnitOfWorkOptions<Em> = {}): ResolvedUnitOfWorkOptions<Em> {
  checkKnown(options, knownOptions, 'unitOfWork.');
  const {
    lease = '60s',
    maxFailures = 10,
    retry = {},
    busyWait = '5s',
    busyCheckEvery = '1s',
    requestContext,
  } = options;
  if (requestContext !== undefined && typeof requestContext !== 'function') {
    throw new InvalidOptionError('unitOfWork.requestContext', 'be a function, or be omitted', requestContext, {
      advice: "A unit of work always has its caller's tenant. To reach all tenants, call it outside the request.",
    });
  }

  return Object.freeze({
    leaseMs: timerMs(lease, 'lease', 1000),
    maxFailures: checkedInteger('maxFailures', maxFailures, 0, 1_000_000),
    retry: checkedRetry(retry),
    busyWaitMs: durationMs(busyWait, 'busyWait'),
    busyCheckEveryMs: timerMs(busyCheckEvery, 'busyCheckEvery', 1),
    requestContext,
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
