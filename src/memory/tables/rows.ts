import { dateOf, microsOf, microsOfMs, type Micros } from '../../core/basics/clock.ts';
import { idempotencyKeyOf, type JobKey } from '../../core/basics/job-key.ts';
import { firstLineOf } from '../../core/basics/text.ts';
import type { Attempt, AttemptRef, RunningAttempt } from '../../core/contracts/attempt.ts';
import type { ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { ExecutorRegistration } from '../../core/contracts/job-store.ts';
import type { JobTemplate, RecurringJob, RecurringUpsert } from '../../core/contracts/recurring-store.ts';
import { dedupeHashOf, isMergeable, type Dedupe } from '../../core/job/dedupe.ts';
import type { JobFailure } from '../../core/job/failure-job.ts';
import { isRealKey, limitKeysOf, type LimitKeys, type LimitOverride } from '../../core/job/limit.ts';
import type { Keep } from '../../core/job/option-checks.ts';
import type { ResolvedRetryPolicy } from '../../core/job/retry-policy.ts';
import type { AttemptSnapshot, JobDetails, JobSnapshot } from '../../core/job/snapshot.ts';
import type { AttemptState, FailureReason, JobState } from '../../core/job/states.ts';
import { storedOptionsOf, type StoredOptions } from '../../core/job/stored-options.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { TraceContext } from '../../core/job/trace-context.ts';
import { isCrash } from '../../core/rules/claim-rules.ts';
import { problemsField } from '../../core/rules/executor-metadata.ts';
import { uniqueKeyOf } from './table.ts';

/** The row of a job: a frozen, plain object with timestamps in microseconds. */
export interface StoredJob extends JobKey, StoredOptions, LimitKeys {
  readonly name: string;
  readonly version: string;
  readonly payload: string;
  /**
   * A payload repaired by an operator. Handlers get it instead of `payload`; a repeated submission of the job is
   * compared with `payload`, never with this.
   */
  readonly payloadOverride: string | null;
  /** The queue as submitted, if an operator has moved the job since. */
  readonly initialQueue: string | null;
  readonly attemptLimit: number;
  readonly notBefore: Micros | null;
  readonly nextRunAt: Micros;
  readonly state: JobState;
  readonly attemptCount: number;
  readonly failureCount: number;
  /** The fencing token; set while the job is running. */
  readonly token: string | null;
  readonly executorId: string | null;
  readonly keep?: Keep;
  readonly timeoutMs: number | null;
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  readonly retryUntil: Micros | null;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly cancelRequestedAt: Micros | null;
  readonly cancelReason: string | null;
  readonly resultRef: string | null;
  /** The JSON result of a succeeded job. */
  readonly result?: string;
  readonly failureReason: FailureReason | null;
  readonly lastError: string | null;
  /** Set for a failure job (`onFailure`). */
  readonly failure?: JobFailure;
  /** The id of the job that `runAgain()` copied. */
  readonly copyOf?: string;
  readonly uniqueKey: string | null;
  readonly dedupe?: Dedupe;
  /**
   * Scope and `uniqueKey` as one string, or the hash of its `dedupe` key, while the job holds that key. Null once the
   * job has finished.
   */
  readonly heldKey: string | null;
  readonly metadata: Readonly<Record<string, string>>;
  readonly subject?: string;
  readonly recurringId: string | null;
  readonly trace: TraceContext | null;
  readonly changedBy: string | null;
  /** The ids of its parents: the jobs of the same scope that must succeed before it is queued. */
  readonly after: readonly string[];
  readonly createdAt: Micros;
  readonly startedAt?: Micros | null;
  readonly finishedAt: Micros | null;
  readonly revision: number;
}

/**
 * Builds a job row. It is due at `now` unless it has `notBefore`. `createdAt` may be up to a second ahead of `now`,
 * because it increases strictly within a process to keep jobs in creation order.
 */
export function newJob(
  submission: Submission,
  { now, createdAt }: { readonly now: Micros; readonly createdAt: Micros },
  recurringId: string | null,
): StoredJob {
  const { scope, id, name, version, payload, queue, priority, maxAttempts, onInterrupt, timeoutMs } = submission;
  const { retryPolicy, lifetimeMs, uniqueKey, trace } = submission;
  const notBefore = submission.notBefore === null ? null : microsOf(submission.notBefore);
  const isAwaiting = submission.after.length > 0 || isMergeable(submission);
  // Clamp a past `notBefore` to now, or the difference would later count as time spent awaiting.
  const firstDue = isAwaiting ? Math.max(notBefore ?? now, now) : (notBefore ?? now);

  return {
    scope, id, name, version, payload, queue, priority, maxAttempts, onInterrupt, timeoutMs, uniqueKey, recurringId, trace, notBefore, createdAt,
    keep: submission.keep ?? 'everything',
    payloadOverride: null,
    initialQueue: null,
    changedBy: null,
    attemptLimit: maxAttempts,
    nextRunAt: firstDue,
    state: isAwaiting ? 'awaiting' : 'queued',
    attemptCount: 0,
    failureCount: 0,
    token: null,
    executorId: null,
    retryPolicy: retryPolicy === null || retryPolicy === false ? retryPolicy : Object.freeze({ ...retryPolicy }),
    retryUntil: lifetimeMs === null ? null : Math.max(firstDue, now) + microsOfMs(lifetimeMs),
    progress: 0,
    progressMessage: null,
    cancelRequestedAt: null,
    cancelReason: null,
    resultRef: null,
    failureReason: null,
    lastError: null,
    ...(submission.dedupe !== undefined && { dedupe: submission.dedupe }),
    ...limitKeysOf(submission),
    ...(submission.subject !== undefined && { subject: submission.subject }),
    heldKey: heldKeyOf(submission),
    metadata: Object.freeze({ ...submission.metadata }),
    after: Object.freeze([...submission.after]),
    finishedAt: null,
    revision: 1,
  }; // prettier-ignore
}

/** The key that a job takes with its insert. A mergeable job gets its key from the merge that queues it. */
export function heldKeyOf(submission: Submission): string | null {
  if (submission.uniqueKey !== null) {
    return uniqueKeyOf(submission.scope, submission.uniqueKey);
  }

  return isMergeable(submission) ? null : dedupeHashOf(submission);
}

/** The row of one attempt (execution) of a job. */
export interface StoredAttempt extends AttemptRef {
  readonly executorId: string;
  readonly state: AttemptState;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly failureReason: FailureReason | null;
  readonly error: string | null;
  readonly resultRef: string | null;
  readonly startedAt: Micros;
  readonly endedAt: Micros | null;
  readonly log?: string | undefined;
  /** The key whose rate limit counts this start. */
  readonly limitKey?: string;
}

/** The row of an executor. */
export interface StoredExecutor {
  readonly id: string;
  readonly name: string;
  readonly host: string;
  readonly state: 'active' | 'lapsed' | 'stopped';
  readonly leaseUntil: Micros | null;
  readonly startedAt: Micros;
  /** Stored as JSON, so that no object is shared with the caller. */
  readonly metadata: string;
}

export function newExecutor(registration: ExecutorRegistration, startedAt: Micros): StoredExecutor {
  const { id, name, host, leaseUntil, metadata } = registration;
  return { id, name, host, leaseUntil, state: 'active', startedAt, metadata: JSON.stringify(metadata) };
}

export function executorSnapshotOf(executor: StoredExecutor, running: number): ExecutorSnapshot {
  const { id, name, host, state, leaseUntil } = executor;
  const said = JSON.parse(executor.metadata) as Partial<ExecutorSnapshot>;

  return Object.freeze({
    id,
    name,
    host,
    state,
    leaseUntil: leaseUntil === null ? null : dateOf(leaseUntil),
    startedAt: dateOf(executor.startedAt),
    definitions: said.definitions ?? null,
    queues: said.queues ?? null,
    concurrency: said.concurrency ?? null,
    ...(said.queueConcurrency && { queueConcurrency: said.queueConcurrency }),
    ...(said.retentionMs && { retentionMs: said.retentionMs }),
    running,
    ...(Array.isArray(said.schedules) && { schedules: said.schedules }),
    ...problemsField(said.problems),
  });
}

/** The row of a recurring job, deeply frozen. */
export type StoredRecurringJob = Omit<RecurringJob, 'lastState' | 'lastJobId'> & {
  readonly createdAt: Micros;
  readonly updatedAt: Micros;
};

/**
 * Merges an upsert into the stored row. Keeps `lastFireAt` and `isPaused`, and also `nextFireAt` unless cron or time
 * zone changed and no occurrence of the new schedule is due.
 */
export function upserted(
  job: RecurringUpsert,
  stored: StoredRecurringJob | undefined,
  now: Micros,
): StoredRecurringJob {
  const { scope, id, cron, timeZone, missed, overlap } = job;
  const isDue = stored?.isPaused === false && (stored.nextFireAt ?? Infinity) <= (job.previousFireAt ?? -Infinity);
  const keepsNext = stored !== undefined && (isDue || hasSchedule(stored, job));

  return {
    scope,
    id,
    createdAt: stored?.createdAt ?? now,
    updatedAt: now,
    cron,
    timeZone,
    template: templateOf(job.template, scope),
    missed: typeof missed === 'string' ? missed : Object.freeze({ ...missed }),
    overlap,
    nextFireAt: keepsNext ? (stored.nextFireAt ?? job.nextFireAt) : job.nextFireAt,
    lastFireAt: stored?.lastFireAt ?? null,
    isPaused: stored?.isPaused ?? false,
  };
}

export function hasSchedule(
  job: StoredRecurringJob,
  { cron, timeZone }: Pick<RecurringJob, 'cron' | 'timeZone'>,
): boolean {
  return job.cron === cron && job.timeZone === timeZone;
}

/** @param last the newest job that the recurring job has enqueued */
export function recurringJobOf(stored: StoredRecurringJob, newest: StoredJob | undefined): RecurringJob {
  const last = (newest?.finishedAt ?? Infinity) < (stored.lastFireAt ?? 0) ? undefined : newest;
  return Object.freeze({ ...stored, lastState: last?.state ?? null, lastJobId: last?.id ?? null });
}

/** Copies the template without per-job fields, because the caller may pass a whole submission. */
function templateOf(template: JobTemplate, scope: string): JobTemplate {
  const { name, version, payload, timeoutMs, lifetimeMs, retryPolicy, metadata } = template;
  const { keep = 'everything', passed, isRefused } = template;

  return Object.freeze({
    scope,
    name,
    version,
    payload,
    ...storedOptionsOf(template),
    timeoutMs,
    lifetimeMs,
    retryPolicy: retryPolicy === null || retryPolicy === false ? retryPolicy : Object.freeze({ ...retryPolicy }),
    metadata: metadata === null ? null : Object.freeze({ ...metadata }),
    ...limitKeysOf(template),
    ...(template.subject !== undefined && { subject: template.subject }),
    ...(keep !== 'everything' && { keep }),
    ...(passed !== undefined && { passed }),
    ...(isRefused && { isRefused }),
  });
}

/** An idempotency key of `job.once()`: a claim in progress, or a stored result. */
export interface StoredKey {
  readonly hash: string;
  readonly state: 'in_progress' | 'completed';
  readonly owner: JobKey & { readonly token: string };
  readonly expiresAt: Micros;
  readonly value: string | null;
}

/** An operator's settings for a limit key. */
export interface StoredLimitKey extends LimitOverride {
  readonly key: string;
  readonly changedBy: string | null;
  readonly updatedAt: Micros;
}

/** Returns a frozen snapshot with fresh Dates, because freezing doesn't make a Date immutable. */
export function snapshotOf(job: StoredJob): JobSnapshot {
  return Object.freeze({
    scope: job.scope,
    id: job.id,
    idempotencyKey: idempotencyKeyOf(job),
    name: job.name,
    version: job.version,
    queue: job.queue,
    priority: job.priority,
    state: job.state,
    attemptCount: job.attemptCount,
    failureCount: job.failureCount,
    maxAttempts: job.maxAttempts,
    attemptLimit: job.attemptLimit,
    onInterrupt: job.onInterrupt,
    progress: job.progress,
    progressMessage: job.progressMessage,
    resultRef: job.resultRef,
    failureReason: job.failureReason,
    lastError: job.lastError,
    lastErrorMessage: firstLineOf(job.lastError),
    cancelRequestedAt: dateOrNull(job.cancelRequestedAt),
    cancelReason: job.cancelReason,
    uniqueKey: job.uniqueKey,
    ...(job.dedupe !== undefined && { dedupe: job.dedupe }),
    ...(isRealKey(job.limitKey) && { limitKey: job.limitKey }),
    isRepaired: job.payloadOverride !== null,
    changedBy: job.changedBy,
    metadata: job.metadata,
    ...(job.subject !== undefined && { subject: job.subject }),
    recurringId: job.recurringId,
    notBefore: dateOrNull(job.notBefore),
    nextRunAt: dateOf(job.nextRunAt),
    createdAt: dateOf(job.createdAt),
    startedAt: job.state === 'queued' ? null : dateOrNull(job.startedAt ?? null),
    finishedAt: dateOrNull(job.finishedAt),
    revision: job.revision,
  });
}

export function detailsOf(job: StoredJob): JobDetails {
  return Object.freeze({
    ...snapshotOf(job),
    payload: job.payload,
    repairedPayload: job.payloadOverride,
    ...(job.result !== undefined && { result: job.result }),
    trace: job.trace,
    timeoutMs: job.timeoutMs,
    retryUntil: dateOrNull(job.retryUntil),
    executorId: job.executorId,
    ...((job.keep === 'job' || job.keep === 'nothing') && { keep: job.keep }),
    ...(job.copyOf !== undefined && { copyOf: job.copyOf }),
    ...(job.failure !== undefined && { failure: job.failure }),
  });
}

/** The fields of a running job that are needed to recover it after its executor is gone. */
export function runningAttemptOf({
  scope,
  id,
  attemptCount,
  token,
  name,
  version,
  queue,
  executorId,
  onInterrupt,
}: StoredJob): RunningAttempt {
  return Object.freeze({
    scope,
    id,
    attempt: attemptCount,
    token: token!,
    name,
    version,
    queue,
    executorId: executorId!,
    onInterrupt,
  });
}

export function attemptOf(job: StoredJob, token: string, startedAt: Micros): Attempt {
  return Object.freeze({
    scope: job.scope,
    id: job.id,
    attempt: job.attemptCount,
    token,
    name: job.name,
    version: job.version,
    queue: job.queue,
    priority: job.priority,
    payload: job.payloadOverride ?? job.payload,
    maxAttempts: job.maxAttempts,
    attemptLimit: job.attemptLimit,
    failureCount: job.failureCount,
    onInterrupt: job.onInterrupt,
    timeoutMs: job.timeoutMs,
    retryPolicy: job.retryPolicy,
    retryUntil: job.retryUntil,
    scheduledFor: job.nextRunAt,
    metadata: job.metadata,
    ...(job.subject !== undefined && { subject: job.subject }),
    trace: job.trace,
    startedAt,
    ...(isCrash(job.failureReason) && { isAfterCrash: true }),
    ...(job.failureReason === 'payload_invalid' && { wasRefused: true as const }),
    ...(job.failure !== undefined && { failure: job.failure }),
    ...(job.limitKey !== undefined && { limitKey: job.limitKey }),
  });
}

export function attemptSnapshotOf(attempt: StoredAttempt): AttemptSnapshot {
  return Object.freeze({
    scope: attempt.scope,
    id: attempt.id,
    attempt: attempt.attempt,
    state: attempt.state,
    executorId: attempt.executorId,
    progress: attempt.progress,
    progressMessage: attempt.progressMessage,
    failureReason: attempt.failureReason,
    error: attempt.error,
    errorMessage: firstLineOf(attempt.error),
    resultRef: attempt.resultRef,
    startedAt: dateOf(attempt.startedAt),
    endedAt: dateOrNull(attempt.endedAt),
  });
}

function dateOrNull(micros: Micros | null): Date | null {
  return micros === null ? null : dateOf(micros);
}
