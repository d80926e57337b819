import { microsOf, type Clock, type Micros } from '../../core/basics/clock.ts';
import { timerMs, type Duration } from '../../core/basics/duration.ts';
import { errorText, withCauses } from '../../core/basics/error-text.ts';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { HeldKey } from '../../core/contracts/limits.ts';
import { MessagingProblems } from '../../core/events/problems.ts';
import { withTimeout } from '../../core/loops/waiting.ts';
import { assess, limitsOf, type Assessment, type Limits, type OverviewOptions } from './overview.ts';
import type { HeldMessageKey } from '../../core/contracts/messages.ts';
import type { Problem } from './problems.ts';
import type { QueueLag } from './queue-lag.ts';
import type { ControlStores } from '../with-stores.ts';
import type { LimitKeyCounts } from '../limits/key-facts.ts';

/** `degraded`: the system works but needs attention. `down`: nothing works. */
export type HealthStatus = 'ok' | 'degraded' | 'down';

/** The options of `jobs.health()`. */
export interface HealthOptions extends Pick<OverviewOptions, 'maxLag' | 'maxMessageLag'> {
  /** How long to wait for the database. @default '5s' */
  readonly timeout?: Duration;
}

/** The result of `jobs.health()`: a plain object that a health endpoint can serialize directly. */
export interface Health {
  /** The worst status of the checks. */
  readonly status: HealthStatus;
  readonly checks: {
    /** `down` unless the database responded within `timeout`, and `degraded` while other connections are silent. */
    readonly storage: HealthCheck;
    /**
     * Whether all tables and columns exist, and whether the database role has the privileges that the executors and
     * outbox relays of this process need.
     */
    readonly schema: HealthCheck;
    /**
     * `degraded` for an expired lease, a problem that an executor reports, orphaned jobs (running under an executor
     * that is no longer active), an overdue recurring job, or an executor of this NestJS application that can't start.
     */
    readonly executors: HealthCheck & { readonly active: readonly ExecutorHealth[] };
    /**
     * `degraded` for due jobs or schedules that no executor handles, a late or stalled queue, and an ordered key that an interrupted
     * job holds. `limitKeys` is absent while no key is full or paused, and `heldKeys` while none is held. It has no
     * names, because health endpoints are public: see `admin.overview()`.
     */
    readonly queues: HealthCheck & {
      readonly behind: readonly QueueHealth[];
      readonly limitKeys?: LimitKeyCounts;
      readonly heldKeys?: ReadonlyArray<Pick<HeldKey, 'waiting' | 'since'>>;
    };
    /**
     * `degraded` for late, stopped, held, stuck or dead-lettered messages, and for a problem that a message consumer or
     * outbox relay reports. `lagMs` is how long the first due outgoing message has waited, even if a message with the
     * same ordering key that waits for an operator (`review`) blocks it. `heldKeys` is absent while none is held. It has no
     * names, because health endpoints are public: see `inbox.heldKeys()`.
     */
    readonly messages: HealthCheck & {
      readonly lagMs: number;
      readonly heldKeys?: ReadonlyArray<Pick<HeldMessageKey, 'waiting' | 'since'>>;
    };
  };
  /**
   * The codes of everything that needs attention, as the CLI and the dashboard show it; absent if nothing does. It
   * includes failed jobs, which don't change `status`. `admin.overview()` has the details.
   */
  readonly problems?: ReadonlyArray<Problem['code']>;
}

/** The result of one health check. */
export interface HealthCheck {
  readonly status: HealthStatus;
  /** What is wrong; null if nothing is. */
  readonly problem: string | null;
}

/** An active executor in a health report. */
export interface ExecutorHealth extends Pick<
  ExecutorSnapshot,
  'id' | 'name' | 'host' | 'concurrency' | 'running' | 'problems'
> {
  /** The time left on its lease in milliseconds; negative if it has expired, null without a lease. */
  readonly leaseLeftMs: number | null;
}

/** A queue with due jobs in a health report. */
export interface QueueHealth extends QueueLag {
  /** The `maxLag` of this queue in milliseconds; null if there is none. */
  readonly maxLagMs: number | null;
}

const healthy: HealthCheck = Object.freeze({ status: 'ok', problem: null });
const unknown: HealthCheck = Object.freeze({ status: 'down', problem: 'not checked' });

/** @throws InvalidOptionError, and nothing else: a database error becomes the status `down` */
export async function healthOf(stores: ControlStores, clock: Clock, options: HealthOptions = {}): Promise<Health> {
  checkKnown(options, ['maxLag', 'maxMessageLag', 'timeout'] satisfies Array<keyof HealthOptions>);
  const { timeout = '5s', ...others } = options;
  const timeoutMs = timerMs(timeout, 'timeout');
  // A health check reports only whether any job has failed, so it reads just one.
  const limits = { ...limitsOf(others, clock), failedJobs: 1 };
  const now = clock.now();

  try {
    const assessment = await withTimeout(timeoutMs, `The database did not respond within ${timeoutMs} ms.`, late =>
      assess(stores, limits, clock, late),
    );
    return withUnstartedExecutors(rendered(assessment, limits, now), stores);
  } catch (error) {
    // A driver's error begins with the whole statement; the reason is in its cause.
    return error instanceof SchemaMissingError
      ? down(healthy, failed(errorText(error)))
      : down(failed(errorText(withCauses(error).at(-1))), unknown);
  }
}

function rendered(assessment: Assessment, limits: Limits, now: Micros): Health {
  const { problems, executors, lag, limitKeys, messageLagMs } = assessment;
  const [first] = problems;
  const codes = first === undefined ? {} : { problems: [...new Set(problems.map(({ code }) => code))] };
  if (first?.code === 'schema_missing') {
    return { ...down(healthy, failed(first.message)), ...codes };
  }

  const affecting = problems.filter(({ affectsHealth }) => affectsHealth);
  const behind = lag.map(queue => ({ ...queue, maxLagMs: limits.maxLagMsOf(queue.queue) }));
  const heldKeys = problems.flatMap(each =>
    each.code === 'key_blocked' ? { waiting: each.waiting, since: each.since } : [],
  );

  return {
    status: affecting.length > 0 ? 'degraded' : 'ok',
    checks: {
      storage: checkOf('storage', affecting),
      schema: healthy,
      executors: { ...checkOf('executors', affecting), active: executors.map(each => executorHealthOf(each, now)) },
      queues: {
        ...checkOf('queues', affecting),
        behind,
        ...(limitKeys && { limitKeys }),
        ...(heldKeys.length > 0 && { heldKeys }),
      },
      messages: { ...checkOf('messages', affecting), lagMs: messageLagMs, ...heldMessageKeysIn(problems) },
    },
    ...codes,
  };
}

function heldMessageKeysIn(problems: readonly Problem[]): Pick<Health['checks']['messages'], 'heldKeys'> {
  const keys = problems.flatMap(each =>
    each.code === 'messages_held' || each.code === 'messages_stalled' ? each.keys : [],
  );
  return keys.length === 0 ? {} : { heldKeys: keys.map(({ waiting, since }) => ({ waiting, since })) };
}

/** The assessment has no `Problem` for these, because `executor_unhealthy` describes a registered executor. */
function withUnstartedExecutors(health: Health, { messagingProblems }: ControlStores): Health {
  const count = messagingProblems instanceof MessagingProblems ? messagingProblems.unstartedExecutors : 0;
  if (count === 0 || health.status === 'down') {
    return health;
  }

  const { checks, problems = [] } = health;
  const problem = [`executors that have not started: ${count}`, checks.executors.problem].filter(Boolean).join('; ');

  return {
    status: 'degraded',
    checks: { ...checks, executors: { ...checks.executors, status: 'degraded', problem } },
    problems: [...new Set(['executor_unhealthy' as const, ...problems])],
  };
}

/**
 * For each problem code: the check that it degrades, and the text to report (`%n` is the number of such problems). The
 * texts contain no names or errors, because the NestJS health indicator exposes them publicly.
 */
const summaries: Readonly<
  Record<Exclude<Problem['code'], 'schema_missing' | 'jobs_failed'>, readonly [keyof Health['checks'], string]>
> = {
  database_silent: ['storage', 'some connections to the database are silent'],
  lease_expired: ['executors', 'executors with an expired lease: %n'],
  executor_unhealthy: ['executors', 'executors that report problems: %n'],
  jobs_orphaned: ['executors', 'jobs are running under an executor that is no longer active'],
  recurring_overdue: ['executors', 'a recurring job is overdue'],
  jobs_unserved: ['queues', 'some due jobs have no active executor'],
  recurring_unserved: ['queues', 'no active executor handles the jobs of some schedules'],
  key_blocked: ['queues', 'ordered keys that an interrupted job holds: %n'],
  queue_late: ['queues', 'queues whose lag exceeds maxLag: %n'],
  queue_stalled: ['queues', 'queues with overdue jobs and idle executors: %n'],
  messaging_unhealthy: ['messages', 'problems that consumers or relays report: %n'],
  messages_held: ['messages', 'dead letters hold the keys of received messages'],
  messages_stalled: ['messages', 'no consumer runs the received messages that wait for their key'],
  messages_late: ['messages', 'outgoing messages have waited longer than maxMessageLag'],
  messages_stopped: ['messages', 'outgoing messages are in review'],
  messages_stuck: ['messages', 'received messages keep failing, or are not redelivered or replayed'],
  messages_dead_lettered: ['messages', 'received messages were dead-lettered'],
};

function checkOf(name: keyof Health['checks'], problems: readonly Problem[]): HealthCheck {
  const texts = Object.entries(summaries).flatMap(([code, [check, text]]) => {
    const { length } = problems.filter(problem => problem.code === code);
    return check === name && length > 0 ? [text.replace('%n', String(length))] : [];
  });

  return texts.length === 0 ? healthy : { status: 'degraded', problem: texts.join('; ') };
}

function executorHealthOf(executor: ExecutorSnapshot, now: Micros): ExecutorHealth {
  const { id, name, host, concurrency, running, leaseUntil, problems } = executor;
  const leaseLeftMs = leaseUntil === null ? null : Math.floor((microsOf(leaseUntil) - now) / 1000);

  return { id, name, host, concurrency, running, leaseLeftMs, ...(problems !== undefined && { problems }) };
}

function failed(text: string): HealthCheck {
  return { status: 'down', problem: text.split('\n')[0]! };
}

function down(storage: HealthCheck, schema: HealthCheck): Health {
  return {
    status: 'down',
    checks: {
      storage,
      schema,
      executors: { ...unknown, active: [] },
      queues: { ...unknown, behind: [] },
      messages: { ...unknown, lagMs: 0 },
    },
  };
}
