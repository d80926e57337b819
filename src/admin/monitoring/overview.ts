import type { Instant } from '../../core/input/instant.ts';
import { dateOf, microsOf, microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import { durationMs, type Duration } from '../../core/basics/duration.ts';
import { errorText } from '../../core/basics/error-text.ts';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import {
  type ExecutorProblem,
  type ExecutorSnapshot,
  type JobFilter,
  type Lane,
} from '../../core/contracts/job-queries.ts';
import type { DueKey, LaneName } from '../../core/contracts/limits.ts';
import type {
  HeldKeyFilter,
  HeldMessageKeys,
  InboxQueries,
  OutboxBacklog,
  StuckCriteria,
} from '../../core/contracts/messages.ts';
import type { QueueSettings } from '../../core/contracts/queue-store.ts';
import type { RecurringJob, RecurringLane, RecurringStore } from '../../core/contracts/recurring-store.ts';
import type { Store } from '../../core/contracts/store.ts';
import { isMessagingProblem } from '../../core/events/problems.ts';
import { temporalTypeOf } from '../../core/basics/time-mistakes.ts';
import { checkedInstant } from '../../core/job/option-checks.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { serves, unservedSchedules } from '../../core/monitoring/unserved-jobs.ts';
import { isDeclared } from '../../core/recurring/recurring-options.ts';
import {
  failedGroups,
  groupsOf,
  maxPolled,
  type DeadLetterGroups,
  type FailedGroupsOption,
} from '../dead-letter-groups.ts';
import { readKeyFacts, type KeyFacts, type LimitKeyCounts } from '../limits/key-facts.ts';
import type { ControlStores } from '../with-stores.ts';
import { countOf, maxCounted, type Problem } from './problems.ts';
import { backlogOf, lagOf, type QueueLag } from './queue-lag.ts';

/** The thresholds of `admin.overview()`. */
export interface OverviewOptions {
  /**
   * How long the first due job of a queue may wait: one duration for all queues, or durations by queue name. Paused
   * queues are ignored, and so is the time for which the limits of a key hold a job back.
   * @default any lag is accepted while the queue's executors are working
   */
  readonly maxLag?: Duration | Readonly<Record<string, Duration>>;
  /** How long an outgoing message may stay unsent, and a received one may be overdue for its retry. @default '5m' */
  readonly maxMessageLag?: Duration;
  /** Jobs and received messages that failed before this time aren't reported. @default 24 hours ago */
  readonly failedSince?: Instant;
}

/** The problems that need attention, with the executors, queued jobs and queue settings that they were derived from. */
export interface Overview {
  /** Most serious first; empty if there are none. */
  readonly problems: readonly Problem[];
  /** The active executors. */
  readonly executors: readonly ExecutorSnapshot[];
  readonly lanes: readonly Lane[];
  readonly settings: readonly QueueSettings[];
  /** Absent while no limit key is full or paused. */
  readonly limitKeys?: LimitKeyCounts;
}

/** An overview plus the lag of each queue and of the outbox, which `health()` also reports. */
export interface Assessment extends Overview {
  readonly lag: readonly QueueLag[];
  readonly messageLagMs: number;
}

export interface Limits extends MessageLimits, FailedGroupsOption {
  readonly maxLagMsOf: (queue: string) => number | null;
  /** How many failed jobs are grouped. */
  readonly failedJobs: number;
}

interface Facts extends Omit<Assessment, 'problems' | 'messageLagMs'>, MessageFacts, StallFacts {
  readonly keys: KeyFacts;
  readonly isDatabaseSilent: boolean;
  readonly orphans: number;
  readonly firstDueRecurring: RecurringJob | undefined;
  readonly scheduled: readonly RecurringLane[];
  readonly failed: DeadLetterGroups;
}

const dayMs = 86_400_000;
/** How late a recurring job may be before it is reported: long enough for a restart of the only executor. */
const recurringGraceMs = 60_000;

export async function overviewOf(
  stores: ControlStores,
  options: OverviewOptions & FailedGroupsOption,
  clock: Clock,
): Promise<Overview> {
  checkKnown(options, ['maxLag', 'maxMessageLag', 'failedSince'] satisfies Array<keyof OverviewOptions>);
  const limits = { ...limitsOf(options, clock), [failedGroups]: options[failedGroups] };
  const { problems, executors, lanes, settings, limitKeys } = await assess(stores, limits, clock);

  return Object.freeze({ problems, executors, lanes, settings, ...(limitKeys && { limitKeys }) });
}

/** @throws InvalidOptionError */
export function limitsOf({ maxLag, maxMessageLag = '5m', failedSince }: OverviewOptions, clock: Clock): Limits {
  return {
    maxLagMsOf: maxLagMsOf(maxLag),
    maxMessageLagMs: durationMs(maxMessageLag, 'maxMessageLag'),
    failedSince: dateOf(
      failedSince === undefined ? Math.max(0, clock.now() - dayMs * 1000) : checkedInstant('failedSince', failedSince),
    ),
    failedJobs: maxPolled,
  };
}

/**
 * Decides what needs attention, for `health()`, the CLI and the dashboard alike. No read grows with the number of jobs
 * or messages.
 *
 * @param late once it is aborted no further statement is sent, because the application may be closing its ORM
 */
export async function assess(
  stores: ControlStores,
  limits: Limits,
  clock: Clock,
  late?: AbortSignal,
): Promise<Assessment> {
  let unreadable: readonly string[];
  try {
    unreadable = (await stores.checkSchema?.()) ?? [];
  } catch (error) {
    if (!(error instanceof SchemaMissingError)) {
      throw error;
    }
    const problem = { code: 'schema_missing', message: errorText(error).split('\n')[0]!, affectsHealth: true } as const;
    return { problems: [problem], executors: [], lanes: [], settings: [], lag: [], messageLagMs: 0 };
  }

  const facts = await readFacts(stores, unreadable, limits, clock, late);
  const { executors, lanes, settings, lag, outbox, keys } = facts;
  const problems = rules.flatMap(rule => rule(facts, limits));

  return { problems, executors, lanes, settings, lag, limitKeys: keys.counts, messageLagMs: outbox.lagMs };
}

/**
 * Runs one statement at a time, so that a health check takes only one connection.
 *
 * @param unreadable the tables that the database role may not read, which are skipped. An application that uses no
 *   recurring jobs or messages may grant nothing on their tables
 */
async function readFacts(
  stores: ControlStores,
  unreadable: readonly string[],
  limits: Limits,
  clock: Clock,
  late?: AbortSignal,
): Promise<Facts> {
  const { jobs, queues, limits: limitKeys, recurring, outbox, inbox, messagingProblems, databaseWatch } = stores;
  const {
    failedSince,
    failedJobs,
    [failedGroups]: group = (filter: JobFilter) => groupsOf(jobs, filter, failedJobs),
  } = limits;
  const read = <T>(query: () => T): T => {
    late?.throwIfAborted();
    return query();
  };
  const readIfGranted = <T>(table: string, query: () => T) => (unreadable.includes(table) ? undefined : read(query));

  // Read the clock first, so that a lease that is renewed during the queries doesn't look expired.
  const nowMs = msOf(clock.now());
  const executors = await read(() => jobs.executors({ onlyActive: true }));
  const { lanes: listed, isMore } = await read(() => jobs.lanes(undefined, late));
  // The lanes come from the same skip scan as the executors' polls, so a fault that hides jobs from them hides them here.
  const dueBefore = microsOfMs(Math.max(0, nowMs - stalledAfterMs));
  const overdue = isMore || executors.length === 0 ? [] : await read(() => jobs.sampleDueJobs(dueBefore, late));
  const lanes = withMissedJobs(listed, overdue);
  const settings = await read(() => queues.queueSettings());
  const withoutKeys: KeyFacts = { lagging: lanes, startable: lanes, problems: [] };
  const keys =
    (await readIfGranted('limitKey', () => readKeyFacts({ jobs, limits: limitKeys }, lanes, overdue, clock, late))) ??
    withoutKeys;
  const { startable } = keys;
  const backlog = isMore ? await read(() => jobs.backlog(late)) : backlogOf(keys.lagging, nowMs);
  const orphans = await read(() => jobs.countOrphans(maxCounted + 1));
  const mayBeStalled = startable.some(lane => isStalled(lane, { executors, justFinished: [], nowMs }));
  const justFinished = mayBeStalled ? await read(() => justFinishedIn(jobs, nowMs)) : [];
  const scheduled = (await readIfGranted('recurring', () => recurringLanesOf(stores, nowMs))) ?? [];
  const isAnyOverdue = scheduled.some(({ nextFireAt }) => nowMs - msOf(nextFireAt) > recurringGraceMs);
  const firstDueRecurring = isAnyOverdue ? await read(() => mostOverdue(recurring, executors)) : undefined;
  const failed = await read(() => group({ states: deadStates, finishedFrom: failedSince }));
  const unsent = await readIfGranted('outbox', () => outbox?.backlog(maxCounted + 1));
  const received = (await readIfGranted('inbox', () => inbox?.list({}, null, maxCounted + 1))) ?? [];
  // A replay that hasn't started is still listed, so an application without dead letters needs no query for them.
  const criteria = { ...stuckCriteria(limits, nowMs), withReplays: received.length > 0 };
  const stuck = (await readIfGranted('inbox', () => inbox?.stuck(criteria, maxCounted + 1))) ?? [];
  const held = await readIfGranted('inbox', () => inbox?.heldKeys({}, criteria.overdueBefore));

  return {
    nowMs,
    executors,
    lanes,
    startable,
    keys,
    settings,
    lag: lagOf(backlog, settings),
    isDatabaseSilent: (databaseWatch?.current.length ?? 0) > 0,
    orphans,
    justFinished,
    firstDueRecurring,
    scheduled,
    failed,
    outbox: unsent ?? { lagMs: 0, oldestMs: 0, stopped: 0 },
    reported: messagingProblems?.current ?? [],
    stuck,
    held: held ?? { keys: [], isMore: false },
    deadLettered: received.filter(({ message }) => message.deadLetteredAt >= failedSince).length,
  };
}

/** Adds the jobs that have been due for longer than their lane says, or whose lane isn't listed. */
function withMissedJobs(lanes: readonly Lane[], overdue: readonly DueKey[]): readonly Lane[] {
  const idOf = ({ queue, name, version }: LaneName) => JSON.stringify([queue, name, version]);
  const listed = new Map(lanes.map(lane => [idOf(lane), lane]));
  const missed = overdue.filter(
    job => !listed.has(idOf(job)) || dateOf(job.firstDueAt) < listed.get(idOf(job))!.firstDueAt,
  );

  for (const { key: _, ...job } of missed) {
    const firstDueAt = dateOf(job.firstDueAt);
    const lane = listed.get(idOf(job)) ?? { ...job, due: 0, scheduled: 0, hasMoreScheduled: false, firstDueAt };
    const earliest = firstDueAt < lane.firstDueAt ? firstDueAt : lane.firstDueAt;
    listed.set(idOf(job), Object.freeze({ ...lane, due: lane.due + 1, hasMoreDue: true, firstDueAt: earliest }));
  }

  return missed.length === 0 ? lanes : Object.freeze([...listed.values()]);
}

const deadStates = ['failed', 'interrupted'] as const;

/** Each rule finds one kind of problem. Their order, most serious first, is the order of `Overview.problems`. */
const rules: ReadonlyArray<(facts: Facts, limits: Limits) => Problem[]> = [
  ({ isDatabaseSilent }) => (isDatabaseSilent ? [{ code: 'database_silent', affectsHealth: true }] : []),
  expiredLeases,
  unhealthyExecutors,
  orphanedJobs,
  unservedJobs,
  unservedRecurring,
  overdueRecurring,
  ({ keys }) => [...keys.problems],
  lateQueues,
  stalledQueues,
  failedJobs,
  messageProblems,
];

function expiredLeases({ executors, nowMs }: Facts): Problem[] {
  return executors.flatMap(executor => {
    const expiredMs = nowMs - (executor.leaseUntil?.getTime() ?? Infinity);
    return expiredMs >= 0 ? [{ code: 'lease_expired', executor, expiredMs, affectsHealth: true }] : [];
  });
}

function unhealthyExecutors({ executors }: Facts): Problem[] {
  return executors
    .map(executor => ({ ...executor, problems: executor.problems?.filter(each => !isMessagingProblem(each)) ?? [] }))
    .filter(({ problems }) => problems.length > 0)
    .map(executor => ({ code: 'executor_unhealthy', executor, affectsHealth: true }));
}

function orphanedJobs({ orphans }: Facts): Problem[] {
  return orphans > 0 ? [{ code: 'jobs_orphaned', ...countOf(orphans), affectsHealth: true }] : [];
}

/**
 * Reports queued jobs that no active executor handles. In a queue with a `maxLag` they don't affect the health status;
 * only exceeding that limit does.
 */
function unservedJobs({ lanes, executors, lag }: Facts, { maxLagMsOf }: Limits): Problem[] {
  const unserved = lanes.filter(lane => !executors.some(executor => serves(executor, lane)));
  const unpaused = new Set(lag.filter(({ isPaused }) => !isPaused).map(({ queue }) => queue));
  const affectsHealth = unserved.some(({ queue, due }) => due > 0 && unpaused.has(queue) && maxLagMsOf(queue) === null);

  return unserved.length > 0 ? [{ code: 'jobs_unserved', lanes: unserved, affectsHealth }] : [];
}

/** Without any executor, as between two calls of `runUntilIdle()`, nothing shows which definitions are deployed. */
function unservedRecurring({ scheduled, executors, settings }: Facts, { maxLagMsOf }: Limits): Problem[] {
  const lanes = unservedSchedules(scheduled, executors).filter(({ isRefused }) => isRefused || executors.length > 0);
  const paused = new Set(settings.filter(({ isPaused }) => isPaused).map(({ name }) => name));
  const affectsHealth = lanes.some(({ queue }) => !paused.has(queue) && maxLagMsOf(queue) === null);

  return lanes.length > 0 ? [{ code: 'recurring_unserved', lanes, affectsHealth }] : [];
}

function overdueRecurring({ firstDueRecurring, nowMs }: Facts): Problem[] {
  if (firstDueRecurring === undefined) {
    return [];
  }

  const { scope, id, nextFireAt } = firstDueRecurring;
  const overdueMs = nowMs - msOf(nextFireAt!);
  return overdueMs > recurringGraceMs ? [{ code: 'recurring_overdue', scope, id, overdueMs, affectsHealth: true }] : [];
}

function lateQueues({ lag }: Facts, { maxLagMsOf }: Limits): Problem[] {
  return lag
    .filter(({ queue, lagMs, isPaused }) => !isPaused && lagMs > (maxLagMsOf(queue) ?? Infinity))
    .map(({ queue, lagMs }) => ({ code: 'queue_late', queue, lagMs, affectsHealth: true }));
}

/**
 * Failed jobs don't affect the health status: some job fails on most days, so they would keep `health()` degraded and
 * hide the problems that hold up work.
 */
function failedJobs({ failed: { groups, searchedTo } }: Facts): Problem[] {
  return groups.length > 0 ? [{ code: 'jobs_failed', groups, isMore: searchedTo !== null, affectsHealth: false }] : [];
}

function msOf(instant: Micros): number {
  return Math.floor(instant / 1000);
}

function maxLagMsOf(maxLag: OverviewOptions['maxLag']): Limits['maxLagMsOf'] {
  if (typeof maxLag !== 'object' || maxLag === null || temporalTypeOf(maxLag) !== '') {
    const ms = maxLag === undefined ? null : durationMs(maxLag as Duration, 'maxLag');
    return () => ms;
  }

  const byQueue = new Map(Object.entries(maxLag).map(([queue, lag]) => [queue, durationMs(lag, `maxLag.${queue}`)]));
  return queue => byQueue.get(queue) ?? null;
}

interface StallFacts {
  readonly nowMs: number;
  readonly executors: readonly ExecutorSnapshot[];
  /** The lanes, without the time for which a key's limits hold jobs back. */
  readonly startable: readonly Lane[];
  readonly lag: readonly QueueLag[];
  /**
   * The jobs that finished last. They show that an executor isn't idle, and are read only if a lane (the queued jobs of
   * one queue and definition) would otherwise count as stalled.
   */
  readonly justFinished: readonly JobSnapshot[];
}

const stalledAfterMs = 300_000;
/**
 * A working executor often runs nothing between two claims, so it is idle only if no job has finished for this long.
 */
const idleAfterMs = 60_000;

/**
 * Reports queues whose jobs are long overdue although their executors are idle. This reveals executors that can't
 * report their own failure, such as a killed one without a lease.
 */
function stalledQueues(
  facts: StallFacts,
  { maxLagMsOf }: { readonly maxLagMsOf: (queue: string) => number | null },
): Problem[] {
  const { lag, startable, executors, justFinished } = facts;
  const queues = new Set(startable.filter(lane => isStalled(lane, facts)).map(({ queue }) => queue));
  // A queue at its concurrency limit isn't stalled, and the jobs that fill the limit may run on any executor.
  const mayBeAtLimit = ({ maxRunning }: QueueLag) => maxRunning !== null && !areIdle(executors, justFinished);

  return lag
    .filter(each => queues.has(each.queue) && !each.isPaused && !mayBeAtLimit(each) && maxLagMsOf(each.queue) === null)
    .map(({ queue, lagMs }) => ({ code: 'queue_stalled', queue, lagMs, affectsHealth: true }));
}

function isStalled(lane: Lane, facts: Pick<StallFacts, 'executors' | 'justFinished' | 'nowMs'>): boolean {
  if (facts.nowMs - lane.firstDueAt.getTime() <= stalledAfterMs) {
    return false;
  }

  const candidates = facts.executors.filter(executor => serves(executor, lane));
  return candidates.length > 0 && areIdle(candidates, facts.justFinished);
}

function areIdle(executors: readonly ExecutorSnapshot[], justFinished: readonly JobSnapshot[]): boolean {
  return executors.every(executor => executor.running === 0 && !justFinished.some(job => serves(executor, job)));
}

async function justFinishedIn(jobs: Store, nowMs: number): Promise<readonly JobSnapshot[]> {
  const filter = { states: ['succeeded', 'failed'], finishedFrom: new Date(nowMs - idleAfterMs) } as const;
  const found = await jobs.search(filter, { order: 'ended', after: null, limit: maxCounted, examine: null });

  return found.jobs;
}

interface MessageFacts {
  readonly executors: readonly ExecutorSnapshot[];
  /** The problems that the message consumers and outbox relays of this process report. */
  readonly reported: readonly ExecutorProblem[];
  readonly outbox: OutboxBacklog;
  /** The consumer of each stuck message. */
  readonly stuck: readonly string[];
  readonly held: HeldMessageKeys;
  readonly deadLettered: number;
}

interface MessageLimits {
  readonly maxMessageLagMs: number;
  readonly failedSince: Date;
}

/**
 * Returns when a received message counts as stuck. If the broker never redelivers a message, its inbox row stays
 * unfinished forever, so `failedSince` limits how long it is reported, as it does for dead-lettered messages.
 */
function stuckCriteria({ maxMessageLagMs, failedSince }: MessageLimits, nowMs: number): StuckCriteria {
  return {
    failures: 3,
    overdueBefore: microsOfMs(Math.max(0, nowMs - maxMessageLagMs)),
    dueFrom: microsOf(failedSince),
  };
}

/** The held keys that `health()` reports with its default options. */
export function heldMessageKeys(
  inbox: InboxQueries,
  clock: Clock,
  filter: HeldKeyFilter = {},
): Promise<HeldMessageKeys> {
  return inbox.heldKeys(filter, stuckCriteria(limitsOf({}, clock), msOf(clock.now())).overdueBefore);
}

/** Returns the overview's message problems, most serious first. */
function messageProblems(facts: MessageFacts, { maxMessageLagMs }: MessageLimits): Problem[] {
  const { outbox, stuck, held, deadLettered } = facts;
  const ageMs = Math.max(outbox.lagMs, outbox.oldestMs);
  const consumers = [...new Set(stuck)].sort();
  const { holder, none } = Object.groupBy(held.keys, ({ holderId }) => (holderId === null ? 'none' : 'holder'));
  const found = [
    ...unhealthy(facts),
    holder !== undefined && ({ code: 'messages_held', keys: holder, isMore: held.isMore } as const),
    none !== undefined && ({ code: 'messages_stalled', keys: none, isMore: held.isMore } as const),
    ageMs > maxMessageLagMs && ({ code: 'messages_late', ageMs } as const),
    outbox.stopped > 0 && ({ code: 'messages_stopped', ...countOf(outbox.stopped) } as const),
    stuck.length > 0 && ({ code: 'messages_stuck', consumers, ...countOf(stuck.length) } as const),
    deadLettered > 0 && ({ code: 'messages_dead_lettered', ...countOf(deadLettered) } as const),
  ];

  return found.filter(problem => problem !== false).map(problem => ({ ...problem, affectsHealth: true }));
}

/**
 * Returns the problems that message consumers and outbox relays report, merged by code and text, because a broker's
 * outage affects every process alike.
 */
function unhealthy({ executors, reported }: MessageFacts) {
  const published = executors.flatMap(({ problems = [] }) => problems.filter(isMessagingProblem));
  const distinct = new Map([...reported, ...published].map(problem => [keyOf(problem), problem]));

  return [...distinct].map(([key, problem]) => ({
    code: 'messaging_unhealthy' as const,
    problem,
    executors: executors.filter(({ problems = [] }) => problems.some(each => keyOf(each) === key)),
  }));
}

function keyOf({ code, message }: ExecutorProblem): string {
  return `${code} ${message}`;
}

/**
 * Returns the due recurring job that has waited longest. Ignores declared schedules that none of the active executors
 * declares: the schedule of a removed decorator stays due until it is pruned, and isn't a problem.
 */
async function mostOverdue(
  store: Pick<RecurringStore, 'dueRecurring'>,
  executors: readonly ExecutorSnapshot[],
): Promise<RecurringJob | undefined> {
  const declaredIds = new Set(executors.flatMap(({ schedules = [] }) => schedules));

  for (let limit = 1; ; limit *= 100) {
    const { due } = await store.dueRecurring(limit);
    const first = due.find(job => !isDeclared(job) || declaredIds.has(job.id));
    if (first !== undefined || due.length < limit) {
      return first;
    }
  }
}

/** By the event stream, of which each `Jobs` has one. */
const recentLanes = new WeakMap<object, { readonly atMs: number; readonly lanes: readonly RecurringLane[] }>();

/** Counting schedules scans their table, so a count of more than 10,000 serves the health checks of a minute. */
async function recurringLanesOf(
  { recurring, events }: ControlStores,
  nowMs: number,
): Promise<readonly RecurringLane[]> {
  const recent = recentLanes.get(events);
  if (recent !== undefined && Math.abs(nowMs - recent.atMs) < 60_000) {
    return recent.lanes;
  }

  const lanes = await recurring.recurringLanes();
  if (lanes.reduce((sum, { count }) => sum + count, 0) > 10_000) recentLanes.set(events, { atMs: nowMs, lanes });
  return lanes;
}
