import { hostname } from 'node:os';
import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { checkedInteger, checkedText } from '../job/option-checks.ts';
import { resolveRetention, type ResolvedRetention, type Retention } from './retention.ts';
import type { StoreCapabilities } from '../contracts/job-store.ts';

/** The options of an executor. All are optional. */
export interface ExecutorOptions {
  /**
   * How many handlers run at once, 1 to 10,000. Each may use a connection; the executor itself uses two more.
   * @default 10, or what the pool allows: two less than its maximum
   */
  readonly concurrency?: number;
  /** The queues that it serves. @default all */
  readonly queues?: readonly string[];
  /**
   * How often it looks for due jobs when nothing has told it of new ones; at least 10 ms. Jobs committed in this
   * process, and scheduled jobs that it knows of, don't wait for this.
   * @default '5s', or '1s' if the store can't tell it of commits
   */
  readonly pollInterval?: Duration;
  /** How often it writes changed progress, in one statement for all running handlers; at least 10 ms. @default '1s' */
  readonly progressInterval?: Duration;
  /**
   * How often it renews its lease and checks whether its jobs were cancelled. A cancel from another process that it
   * isn't notified of takes up to this long to reach the handler. At least `progressInterval`.
   * @default '15s'
   */
  readonly renewEvery?: Duration;
  /**
   * How often it does the work that is shared by all executors, such as recovering the jobs of dead ones.
   * @default '30s'
   */
  readonly maintenanceInterval?: Duration;
  /**
   * How long finished jobs are kept; `false`: forever. Each executor deletes jobs for all of them, so if their settings
   * differ, the shortest applies.
   * @default 30 days for succeeded and cancelled jobs, forever for failed and interrupted ones
   */
  readonly retention?: Retention | false;
  /** Whether it counts its attempts for `admin.statistics()`, and stores the numbers once a minute. @default true */
  readonly statistics?: boolean;
  /** How long `stop()` waits for handlers before it aborts their signals. @default '30s' */
  readonly drainTimeout?: Duration;
  /**
   * How long a handler may still run after its signal was aborted by `stop()` or by its `timeout`. Then it is abandoned:
   * its job is recovered or fails with `timeout`, and a late result is refused. After a cancel the executor keeps waiting,
   * and reports the handler after this time.
   * @default '5s'
   */
  readonly abortGrace?: Duration;
  /** A name for people. 1 to 255 characters. @default the host's name */
  readonly name?: string;
  /**
   * The longest database outage that running jobs survive. If the process dies, another executor recovers its jobs within
   * `lease` + `renewEvery` + `clockSkew` + 3 s: 83 s by default. Must be longer than `renewEvery` and `clockSkew` together, with a tenth of itself to spare, and on
   * SQLite longer than your longest transaction.
   *
   * `false`: no lease. Only one process at a time may then run executors on the database. After a crash, the next start
   * recovers its jobs at once.
   * @default '60s'
   */
  readonly lease?: Duration | false;
  /**
   * How far the clocks of the executors' machines may differ. An executor gives up its own lease that much before the
   * end.
   * @default '5s'
   */
  readonly clockSkew?: Duration;
}

/** The same with defaults, in milliseconds. */
export interface ResolvedExecutorOptions {
  readonly concurrency: number;
  /** Null: all. */
  readonly queues: readonly string[] | null;
  readonly pollIntervalMs: number;
  readonly progressIntervalMs: number;
  readonly renewEveryMs: number;
  readonly maintenanceIntervalMs: number;
  readonly retention: ResolvedRetention;
  readonly statistics: boolean;
  readonly drainTimeoutMs: number;
  readonly abortGraceMs: number;
  readonly name: string;
  /** Null: without a lease. */
  readonly leaseMs: number | null;
  readonly clockSkewMs: number;
}

/**
 * Defaults, checks, relations between options; frozen.
 *
 * @throws InvalidOptionError naming the option, its rule and the value
 */
export function resolveExecutorOptions(
  options: ExecutorOptions,
  capabilities: StoreCapabilities,
): ResolvedExecutorOptions {
  checkKnown(options, knownExecutorOptions);
  const resolved: ResolvedExecutorOptions = {
    concurrency: checkedInteger('concurrency', options.concurrency ?? 10, 1, 10_000),
    queues: options.queues === undefined ? null : checkedQueues(options.queues),
    pollIntervalMs: intervalMs('pollInterval', options.pollInterval ?? defaultPollInterval[capabilities.wakeUp]),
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

function checkedQueues(queues: readonly string[]): readonly string[] {
  if (!Array.isArray(queues) || queues.length === 0) {
    throw new InvalidOptionError('queues', 'name at least one queue, or be left out for all of them', queues);
  }

  return Object.freeze([...new Set(queues.map((queue: string) => checkedText('queues', queue)))]);
}

/** Below 10 ms a loop is a burden on the database, not a faster executor. */
function intervalMs(option: string, interval: Duration): number {
  const ms = durationMs(interval, option);
  if (ms < 10) {
    throw new InvalidOptionError(option, 'be at least 10 ms', interval);
  }

  return ms;
}

/** A tenth of the lease is left for the renewal itself, which may have to be tried again. */
function checkLease({ leaseMs, renewEveryMs, clockSkewMs }: ResolvedExecutorOptions): void {
  if (leaseMs !== null && leaseMs * 0.9 <= renewEveryMs + clockSkewMs) {
    const rule = `exceed \`renewEvery\` (${renewEveryMs} ms) and \`clockSkew\` (${clockSkewMs} ms) with a tenth of itself to spare`;
    throw new InvalidOptionError('lease', rule, leaseMs);
  }
}
