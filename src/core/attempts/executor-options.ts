import { hostname } from 'node:os';
import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import type { StoreCapabilities } from '../contracts/job-store.ts';
import type { Limit } from '../job/limit.ts';
import { checkedInteger, checkedText } from '../job/option-checks.ts';
import { checkedRetention } from '../job/retention.ts';
import { finishedStates, type FinishedState } from '../job/states.ts';

/** The options of an executor. All are optional. */
export interface ExecutorOptions {
  /**
   * How many handlers run at once, 1 to 10,000. Each may use a database connection; the executor itself uses two more.
   * A batch of `transactionalBatch()` counts as one.
   * @default 10, or the pool's maximum minus two if that is less
   */
  readonly concurrency?: number;
  /**
   * The queues from which the executor takes jobs. The queues of an array share `concurrency`. An object, such as
   * `{ mail: 20, reports: 1 }`, gives each queue its own concurrency in this executor, and replaces `concurrency`.
   * @default all
   */
  readonly queues?: readonly string[] | QueueConcurrency;
  /**
   * How often it polls for due jobs in the absence of notifications; at least 10 ms. Jobs committed in this process,
   * and delayed jobs that it knows of, don't wait for a poll.
   * @default '5s'; '500ms' on MySQL and MariaDB; '1s' if the store has no commit notifications
   */
  readonly pollInterval?: Duration;
  /** How often it writes changed progress, in one statement for all running handlers; at least 10 ms. @default '1s' */
  readonly progressInterval?: Duration;
  /**
   * How often it renews its lease (its liveness record in the database) and checks for cancelled jobs. Without a
   * notification, a cancellation from another process takes up to this long to reach the handler. At least
   * `progressInterval`.
   * @default '15s'
   */
  readonly renewEvery?: Duration;
  /**
   * How often it runs the maintenance that all executors share, such as recovering the jobs of dead executors.
   * @default '30s'
   */
  readonly maintenanceInterval?: Duration;
  /**
   * How long finished jobs are kept; `false` keeps them forever. A job gets the longest retention among the executors
   * that have handled its definition in the last week. A definition's `retention` replaces this one, state by state.
   * @default 30 days for succeeded and cancelled jobs, forever for failed and interrupted ones
   */
  readonly retention?: Retention | false;
  /** Whether the executor records attempt statistics for `admin.statistics()`, stored once a minute. @default true */
  readonly statistics?: boolean;
  /**
   * The graceful shutdown period: how long `stop()` waits for handlers before it aborts their signals.
   * @default '30s'
   */
  readonly drainTimeout?: Duration;
  /**
   * How long a handler may keep running after `stop()` or its `timeout` aborted its signal. It is then abandoned: its
   * job is recovered or fails with `timeout`, and a late result is discarded. After a cancellation the executor keeps
   * waiting, and reports the handler after this time.
   * @default '5s'
   */
  readonly abortGrace?: Duration;
  /** A display name, 1 to 255 characters. @default the hostname */
  readonly name?: string;
  /**
   * The longest database outage that running jobs survive. If the process dies, another executor recovers its jobs
   * within `lease` + `renewEvery` + `clockSkew` + 3 s: 83 s by default. 90% of the lease must exceed `renewEvery` plus
   * `clockSkew`, and on SQLite it must be longer than your longest transaction.
   *
   * `false` disables the lease. Only one process at a time may then run executors on the database. After a crash, the
   * next start recovers its jobs immediately.
   * @default '60s'
   */
  readonly lease?: Duration | false;
  /**
   * The maximum difference between the clocks of the executors' machines. An executor gives up its own lease this much
   * before it expires.
   * @default '5s'
   */
  readonly clockSkew?: Duration;
}

/** How many handlers an executor runs at once for each queue, by queue name. */
type QueueConcurrency = Readonly<Record<string, number>>;

/** `ExecutorOptions` with defaults applied and durations in milliseconds. */
export interface ResolvedExecutorOptions {
  readonly concurrency: number;
  /** Null for all queues. */
  readonly queues: readonly string[] | null;
  /** Present if each queue has its own concurrency. `concurrency` is then the sum. */
  readonly queueConcurrency?: QueueConcurrency;
  readonly pollIntervalMs: number;
  readonly progressIntervalMs: number;
  readonly renewEveryMs: number;
  readonly maintenanceIntervalMs: number;
  readonly retention: ResolvedRetention;
  readonly statistics: boolean;
  readonly drainTimeoutMs: number;
  readonly abortGraceMs: number;
  readonly name: string;
  /** Null if the lease is disabled. */
  readonly leaseMs: number | null;
  readonly clockSkewMs: number;
}

/**
 * Applies defaults, validates the options individually and against each other, and freezes the result.
 * @throws InvalidOptionError naming the option, its rule and the value
 */
export function resolveExecutorOptions(
  options: ExecutorOptions,
  capabilities: StoreCapabilities,
  defaultPoll: Duration = defaultPollInterval[capabilities.wakeUp],
): ResolvedExecutorOptions {
  checkKnown(options, knownExecutorOptions);
  const resolved: ResolvedExecutorOptions = {
    ...slotsOf(options),
    pollIntervalMs: intervalMs('pollInterval', options.pollInterval ?? defaultPoll),
    progressIntervalMs: intervalMs('progressInterval', options.progressInterval ?? '1s'),
    renewEveryMs: intervalMs('renewEvery', options.renewEvery ?? '15s'),
    maintenanceIntervalMs: intervalMs('maintenanceInterval', options.maintenanceInterval ?? '30s'),
    retention: resolveRetention(options.retention),
    statistics: checkedBoolean('statistics', options.statistics ?? true),
    drainTimeoutMs: durationMs(options.drainTimeout ?? '30s', 'drainTimeout'),
    abortGraceMs: durationMs(options.abortGrace ?? defaultAbortGraceMs, 'abortGrace'),
    name: checkedText('name', options.name ?? hostname()),
    leaseMs: options.lease === false ? null : durationMs(options.lease ?? '60s', 'lease'),
    clockSkewMs: durationMs(options.clockSkew ?? '5s', 'clockSkew'),
  };

  if (resolved.renewEveryMs < resolved.progressIntervalMs) {
    const rule = `be at least \`progressInterval\` (${resolved.progressIntervalMs} ms)`;
    throw new InvalidOptionError('renewEvery', rule, resolved.renewEveryMs);
  }

  checkLease(resolved);

  return Object.freeze(resolved);
}

export const defaultAbortGraceMs = 5000;
const maxConcurrency = 10_000;
const defaultPollInterval = { none: '1s', local: '5s', everywhere: '5s' } as const;
export const knownExecutorOptions: ReadonlyArray<keyof ExecutorOptions> = [
  'concurrency', 'queues', 'pollInterval', 'progressInterval', 'renewEvery', 'maintenanceInterval', 'retention', 'statistics', 'drainTimeout', 'abortGrace', 'name', 'lease', 'clockSkew',
]; // prettier-ignore

function checkedBoolean(option: string, value: unknown): boolean {
  if (typeof value !== 'boolean') {
    throw new InvalidOptionError(option, 'be true or false', value);
  }

  return value;
}

function slotsOf({
  concurrency,
  queues,
}: ExecutorOptions): Pick<ResolvedExecutorOptions, 'concurrency' | 'queues' | 'queueConcurrency'> {
  if (!isQueueConcurrency(queues)) {
    return {
      concurrency: checkedInteger('concurrency', concurrency ?? 10, 1, maxConcurrency),
      queues: queues === undefined ? null : checkedQueues(queues),
    };
  }
  if (concurrency !== undefined) {
    throw new InvalidOptionError('concurrency', 'be omitted if `queues` gives each queue a concurrency', concurrency);
  }

  const names = checkedQueues(Object.keys(queues));
  const sum = names.reduce((sum, name) => sum + checkedInteger(`queues.${name}`, queues[name]!, 1, maxConcurrency), 0);
  if (sum > maxConcurrency) {
    throw new InvalidOptionError('queues', 'have a total concurrency of at most 10,000', sum);
  }

  return { concurrency: sum, queues: names, queueConcurrency: Object.freeze({ ...queues }) };
}

function isQueueConcurrency(queues: ExecutorOptions['queues']): queues is QueueConcurrency {
  return Object.prototype.toString.call(queues) === '[object Object]';
}

function checkedQueues(queues: readonly string[]): readonly string[] {
  if (!Array.isArray(queues)) {
    throw new InvalidOptionError('queues', 'be an array of names, or an object such as `{ mail: 20 }`', queues);
  }
  if (queues.length === 0) {
    throw new InvalidOptionError('queues', 'name at least one queue, or be omitted for all queues', queues);
  }

  return Object.freeze([...new Set(queues.map((queue: string) => checkedText('queues', queue)))]);
}

/** An interval below 10 ms would only add load to the database, without making the executor faster. */
function intervalMs(option: string, interval: Duration): number {
  const ms = durationMs(interval, option);
  if (ms < 10) {
    throw new InvalidOptionError(option, 'be at least 10 ms', interval);
  }

  return ms;
}

/** Reserves a tenth of the lease for the renewal itself, which may need a retry. */
function checkLease({ leaseMs, renewEveryMs, clockSkewMs }: ResolvedExecutorOptions): void {
  if (leaseMs !== null && leaseMs * 0.9 <= renewEveryMs + clockSkewMs) {
    const rule = `exceed \`renewEvery\` (${renewEveryMs} ms) plus \`clockSkew\` (${clockSkewMs} ms) by more than 10% of the lease`;
    throw new InvalidOptionError('lease', rule, leaseMs);
  }
}

/**
 * How long finished jobs are kept, by state: at least one minute, or `false` for forever. A deleted job no longer
 * deduplicates its id, so the same request then creates a new job.
 */
export interface Retention {
  /** @default '30d' */
  readonly succeeded?: Duration | false;
  /** @default '30d' */
  readonly cancelled?: Duration | false;
  /** Permanently failed jobs (dead letters). @default false */
  readonly failed?: Duration | false;
  /** Interrupted jobs, whose last attempt may have done part of its work. @default false */
  readonly interrupted?: Duration | false;
  /** Entries of the audit trail; see `admin.audit()`. @default '365d' */
  readonly audit?: Duration | false;
}

/** `Retention` with defaults applied, in milliseconds; null means forever. */
export type ResolvedRetention = Readonly<Record<FinishedState | 'audit', number | null>>;

const kinds = [...finishedStates, 'audit'] as const;
const defaults = checkedRetention(
  { succeeded: '30d', cancelled: '30d', failed: false, interrupted: false, audit: '365d' },
  kinds,
) as ResolvedRetention;

/**
 * How long a child or batch owner that ended without success keeps the results that its retry would read. Not as long as
 * the dead letter itself, which may stay forever: every pruning batch scans past the spared jobs.
 */
export const resultGraceMs = 30 * 86_400_000;

/** @param retention `false`: everything is kept forever */
export function resolveRetention(retention: Retention | false = {}): ResolvedRetention {
  return Object.freeze({ ...defaults, ...checkedRetention(retention, kinds) });
}

/** @throws InvalidOptionError if jobs would be deleted while one of these rate limits counts their attempts */
export function checkRetentionCovers(retention: ResolvedRetention, limits: readonly Limit[] = []): void {
  const longestMs = Math.max(0, ...limits.map(({ rate }) => rate?.perMs ?? 0));
  const state = finishedStates.find(each => (retention[each] ?? Infinity) < longestMs);

  if (state !== undefined) {
    const rule = `be at least the longest \`limit.rate.per\` of the handlers (${longestMs} ms), because a rate limit counts stored attempts`;
    throw new InvalidOptionError(`retention.${state}`, rule, retention[state]);
  }
}
