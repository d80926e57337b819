import type { Clock } from '../core/basics/clock.ts';
import { durationMs, timerMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { OutboxStore } from '../core/contracts/messages.ts';
import type { EventStream } from '../core/events/event-stream.ts';
import type { DatabaseWatch, MessagingProblems } from '../core/events/problems.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import { resolveRetryPolicy, type ResolvedRetryPolicy, type RetryPolicy } from '../core/job/retry-policy.ts';
import type { CloseWatchParts } from '../core/loops/close-watch.ts';
import type { RunningParts } from '../core/loops/running-parts.ts';
import type { Transport } from '../core/messages/transport.ts';
import type { JobsTelemetry } from '../core/telemetry/telemetry.ts';

/** The options of `jobs.relay()`. */
export interface RelayOptions {
  /** The transport that publishes the messages, such as `rabbitmq({ … })`. */
  readonly transport: Transport;
  /**
   * The maximum number of messages per `publish()` call, 1 to 1,000. The relay sends fewer while calls exceed
   * `timeout`.
   * @default 500
   */
  readonly batchSize?: number;
  /**
   * The timeout of one `publish()` call, 10 ms to 10 min. If a relay crashes, its messages are resent after four to
   * eight times this value. The clocks of relays may differ by up to three times this value.
   * @default '15s'
   */
  readonly timeout?: Duration;
  /** The backoff before a failed message is resent. @default from 5 s, doubling, to 15 min, varied by up to a fifth */
  readonly retry?: Omit<RetryPolicy, 'lifetime' | 'timeouts'>;
  /**
   * The number of failures after which a message moves to `review` and waits for an operator, 1 to 10,000.
   * @default 100, about a day
   */
  readonly maxFailures?: number;
  /**
   * How long messages are kept after they were sent or discarded. During this time, adding the same message again has
   * no effect.
   * @default '7d'
   */
  readonly retention?: Duration;
  /**
   * How often the relay polls for due messages when it gets no notification; at least 10 ms. A retry may be late by up
   * to this interval.
   * @default '5s'; '500ms' on MySQL and MariaDB
   */
  readonly pollInterval?: Duration;
}

/** The relay options with defaults applied and durations in milliseconds. */
export interface ResolvedRelayOptions {
  readonly transport: Transport;
  readonly batchSize: number;
  readonly timeoutMs: number;
  /**
   * How long the relay holds the messages that it has claimed. No `publish()` call outlives this lease, so it is never
   * renewed.
   */
  readonly leaseMs: number;
  readonly retry: ResolvedRetryPolicy;
  readonly maxFailures: number;
  readonly retentionMs: number;
  readonly pollIntervalMs: number;
}

const known: ReadonlyArray<keyof RelayOptions> = [
  'transport', 'batchSize', 'timeout', 'retry', 'maxFailures', 'retention', 'pollInterval',
]; // prettier-ignore
const knownOfRetry: ReadonlyArray<keyof RetryPolicy> = ['base', 'factor', 'cap', 'jitter'];
const longestTimeoutMs = 600_000;
const defaultCapMs = 900_000;

/** @throws InvalidOptionError naming the option, its rule and the value */
export function resolveRelayOptions(options: RelayOptions, defaultPoll: Duration = '5s'): ResolvedRelayOptions {
  const { transport, retry = {} } = checkKnown(options, known);
  if (typeof transport?.publish !== 'function') {
    throw new InvalidOptionError('transport', 'have a method `publish(messages, signal)`', transport);
  }
  const timeoutMs = timerMs(options.timeout ?? '15s', 'timeout', 10);
  if (timeoutMs > longestTimeoutMs) {
    throw new InvalidOptionError('timeout', 'be at most 10 minutes', options.timeout);
  }

  return Object.freeze({
    transport,
    batchSize: checkedInteger('batchSize', options.batchSize ?? 500, 1, 1000),
    timeoutMs,
    leaseMs: 4 * timeoutMs,
    retry: retryOf(checkKnown(retry, knownOfRetry, 'retry.')),
    maxFailures: checkedInteger('maxFailures', options.maxFailures ?? 100, 1, 10_000),
    retentionMs: durationMs(options.retention ?? '7d', 'retention'),
    pollIntervalMs: timerMs(options.pollInterval ?? defaultPoll, 'pollInterval', 10),
  });
}

function retryOf({ base = '5s', cap, ...others }: RetryPolicy): ResolvedRetryPolicy {
  const defaultCap = Math.max(defaultCapMs, durationMs(base, 'retry.base'));
  return resolveRetryPolicy({ ...others, base, cap: cap === undefined ? defaultCap : cap }) as ResolvedRetryPolicy;
}

/** The dependencies of an outbox relay (`jobs.relay()`), provided by `Jobs`. */
export interface RelayHost {
  readonly store: OutboxStore;
  /**
   * @throws AmbientTransactionError inside a transaction, whose async context the relay's background loops would keep
   * after it ends
   */
  readonly refuseTransaction: () => void;
  readonly beforeClose: CloseWatchParts['beforeClose'];
  readonly runningParts: RunningParts;
  /** The default `pollInterval`, if the database has its own. */
  readonly pollIntervalMs?: number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventStream;
  readonly messagingProblems: MessagingProblems;
  readonly databaseWatch?: DatabaseWatch | undefined;
  /** From 0 (inclusive) to 1, such as `Math.random`. */
  readonly random: () => number;
  /** @default none */
  readonly telemetry?: JobsTelemetry | undefined;
}
