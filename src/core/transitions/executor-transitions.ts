import { describeKey } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { firstLineOf } from '../basics/text.ts';
import type { Micros } from '../basics/clock.ts';
import { timedId } from '../basics/timed-id.ts';
import { logIn } from '../contracts/attempt-logs.ts';
import { isRefusal, stateAfter, type AttemptRef, type Progress, type Settlement } from '../contracts/attempt.ts';
import { isExpiry } from '../contracts/expiry.ts';
import type { Recovery } from '../contracts/job-store.ts';
import { keepsDueTime } from '../contracts/step-store.ts';
import { resultIn } from '../attempts/settlement.ts';
import { isCancellation, type CancelJobOptions } from '../job/cancel-job.ts';
import type { JobFailure } from '../job/failure-job.ts';
import { expiryMessage, expiryReason, isTooLate, type Expiry } from '../job/expiry.ts';
import { fromStoredKey } from '../job/limit.ts';
import type { JobState } from '../job/states.ts';
import type { Submission } from '../job/submission.ts';
import { enter, noProgress, type AttemptPatch, type JobPatch, type JobRecord, type Transition } from './transition.ts';

/**
 * The fencing check: whether this attempt is the job's running one. A store applies `progress`, `settle`, `recover` and
 * `release` only if it passes.
 */
export function isOwner(job: JobRecord, { token, attempt }: AttemptRef): boolean {
  return job.state === 'running' && job.token === token && job.attemptCount === attempt;
}

/**
 * Stores a progress report, unless the job has a cancel request or a higher progress. Returns whether it did. A report
 * with a log is always stored, because the log shows what a cancelled handler is still doing.
 */
export function progress(job: JobRecord, report: Progress): Transition<boolean> {
  const log = logPatchOf(report);
  if (log === null && (job.cancelRequestedAt !== null || job.progress > report.value)) {
    return { result: false };
  }

  const reported = progressAfter(job, report);
  return { result: true, job: reported, attempt: { ...reported, ...log, state: 'running' } };
}

/** Stores an attempt's outcome. A store reports the result `no_attempts_left` by throwing `noAttemptsLeftError`. */
export function settle(job: JobRecord, settlement: Settlement, now: Micros): Transition<JobState | 'no_attempts_left'> {
  if (isExpiry(settlement)) {
    return unclaimed(job, now, 'failed', expired(settlement.error, now));
  }
  if (isRefusal(settlement)) {
    const { nextRunAt, failureReason, error: lastError } = settlement;
    return unclaimed(job, now, 'queued', { ...enter('queued', now), nextRunAt, failureReason, lastError });
  }

  const reported = progressAfter(job, settlement.progress);
  const error = 'error' in settlement ? settlement.error : null;
  const report = {
    job: { ...reported, ...(error !== null && { lastError: error }) },
    attempt: { ...reported, ...logPatchOf(settlement.progress), error },
  };

  return unlessCancelRequested(job, now, report, outcomeOf(job, settlement, now));
}

export function noAttemptsLeftError(key: JobKey): Error {
  return new Error(`Job ${describeKey(key)} can't be rescheduled: it has no attempts left.`);
}

/** Ends an attempt whose executor is gone. If the job may run again, it goes straight from `running` to `queued`. */
export function recover(
  job: JobRecord,
  { requeue, reason }: Recovery,
  now: Micros,
): Transition<'queued' | 'interrupted' | 'cancelled'> {
  const mayRequeue = requeue === 'always' || (requeue === 'declared' && job.onInterrupt === 'requeue');
  const state = mayRequeue && hasAttemptsLeft(job) ? 'queued' : 'interrupted';

  return unlessCancelRequested(
    job,
    now,
    { attempt: progressAfter(job, null) },
    {
      result: state,
      job: { ...enter(state, now), failureReason: reason, ...(state === 'queued' && { nextRunAt: now }) },
      attempt: { state: 'interrupted', failureReason: reason },
    },
  );
}

/** Undoes a claim whose handler never started. */
export function release(job: JobRecord, now: Micros): Transition<'released' | 'cancelled'> {
  return unclaimed(job, now, 'released', enter('queued', now));
}

/** Applies `patch` to a running job, and removes its attempt. */
function unclaimed<const Result>(
  job: JobRecord,
  now: Micros,
  result: Result,
  patch: JobPatch,
): Transition<Result | 'cancelled'> {
  return unlessCancelRequested(
    job,
    now,
    { job: noProgress, attempt: progressAfter(job, null) },
    { result, job: { ...patch, attemptCount: job.attemptCount - 1 }, attempt: 'delete' },
  );
}

/** Fails a queued job that is too late. The job ends as it would after a claim and an `ExpirySettlement`. */
export function expire(job: JobRecord, expiry: Expiry, now: Micros): Transition<'failed' | 'cancelled' | null> {
  if (job.state !== 'queued' || !isTooLate(job, expiry, now)) {
    return { result: null };
  }

  return unlessCancelRequested(
    job,
    now,
    { job: noProgress },
    { result: 'failed', job: expired(expiryMessage(expiry), now) },
  );
}

function expired(lastError: string, now: Micros): JobPatch {
  return { ...enter('failed', now), failureReason: expiryReason, lastError, startedAt: null };
}

/**
 * Finishes a queued job that no executor can claim, because it has no attempts left or has a cancel request. Only a
 * manual SQL edit produces such a job.
 */
export function setAside(job: JobRecord, now: Micros): Transition<'failed' | 'cancelled' | null> {
  if (job.state !== 'queued' || (hasAttemptsLeft(job) && job.cancelRequestedAt === null)) {
    return { result: null };
  }

  return unlessCancelRequested(
    job,
    now,
    { job: { resultRef: null } },
    {
      result: 'failed',
      job: { ...enter('failed', now), failureReason: 'attempts_exhausted' },
    },
  );
}

export function hasAttemptsLeft(job: JobRecord): boolean {
  return job.attemptCount < job.attemptLimit;
}

/** The result, job state and attempt state that a transition writes unless the job has a cancel request. */
interface Outcome<Result> {
  readonly result: Result;
  readonly job?: JobPatch;
  readonly attempt?: Pick<AttemptPatch, 'state' | 'failureReason' | 'resultRef'> | 'delete';
}

/** Fields such as progress and error, written even if the job is cancelled. Has `attempt` if an attempt ends. */
interface Unconditional {
  readonly job?: JobPatch;
  readonly attempt?: Pick<AttemptPatch, 'progress' | 'progressMessage' | 'error' | 'log'>;
}

/** A cancel request wins over any outcome: the job and its attempt end as `cancelled`, without a result. */
function unlessCancelRequested<const Result>(
  stored: JobRecord,
  now: Micros,
  always: Unconditional,
  intended: Outcome<Result>,
): Transition<Result | 'cancelled'> {
  const { result, job, attempt } = stored.cancelRequestedAt === null ? intended : cancelled(now);
  if (job === undefined) {
    return { result };
  }

  return {
    result,
    job: { ...always.job, ...job },
    attempt: typeof attempt === 'object' ? always.attempt && { ...always.attempt, ...attempt, endedAt: now } : attempt,
  };
}

function cancelled(now: Micros): Outcome<'cancelled'> {
  const failureReason = 'cancel_requested';

  return {
    result: 'cancelled',
    job: { ...enter('cancelled', now), failureReason, resultRef: null },
    attempt: { state: 'cancelled', failureReason },
  };
}

function outcomeOf(job: JobRecord, settlement: Settlement, now: Micros): Outcome<JobState | 'no_attempts_left'> {
  const { outcome } = settlement;
  if (outcome === 'rescheduled' && !hasAttemptsLeft(job)) {
    return { result: 'no_attempts_left' };
  }

  const isRequeued = outcome === 'rescheduled' || outcome === 'snoozed';
  const state = stateAfter(settlement);
  const attemptState = outcome === 'rescheduled' ? 'failed' : outcome;
  const resultRef = outcome === 'succeeded' ? settlement.resultRef : null;
  const result = resultIn(settlement);
  const failureReason = 'failureReason' in settlement ? settlement.failureReason : null;

  return {
    result: state,
    job: {
      ...enter(state, now),
      resultRef,
      ...(result !== null && { result }),
      failureReason,
      ...(isRequeued && !keepsDueTime(settlement) && { nextRunAt: settlement.nextRunAt }),
      // A snooze (the handler threw `SnoozeError` to run later) doesn't use up an attempt.
      ...(outcome === 'snoozed' && { attemptLimit: job.attemptLimit + 1 }),
      ...(attemptState === 'failed' && { failureCount: job.failureCount + 1 }),
    },
    attempt: { state: attemptState, resultRef, failureReason },
  };
}

function logPatchOf(report: Progress | null): Pick<AttemptPatch, 'log'> | null {
  const log = logIn(report);
  return log === undefined ? null : { log };
}

/** Progress never decreases, and a report without a message keeps the previous one. */
function progressAfter(job: JobRecord, report: Progress | null): Pick<JobRecord, 'progress' | 'progressMessage'> {
  return {
    progress: Math.max(job.progress, report?.value ?? 0),
    progressMessage: report?.message ?? job.progressMessage,
  };
}

/**
 * What a failure job (`onFailure`) is told about this transition; null unless it makes the job `failed` or
 * `interrupted`. The message is the transition's, because the stored `lastError` may stem from an earlier attempt.
 */
export function failureOf(
  { id, name }: Pick<JobRecord, 'id' | 'name'>,
  { job, attempt }: Transition<unknown>,
): JobFailure | null {
  if (job?.state !== 'failed' && job?.state !== 'interrupted') {
    return null;
  }

  const message = firstLineOf(job.lastError || null);
  // A job that is `interrupted` only to hold its key has failed like any other.
  const state = typeof attempt === 'object' && attempt.state === 'failed' ? 'failed' : job.state;
  return Object.freeze({ id, name, state, reason: job.failureReason!, message });
}

/** Whether a transition cancels a job that has begun, which is when `onCancel` applies. */
export function cancelsBegunJob(attemptCount: number, { job }: Transition<unknown>): boolean {
  return job?.state === 'cancelled' && attemptCount > 0;
}

/** A failure or cancel job with a new id. The store takes its payload, metadata and trace context from the original. */
export function failureSubmission(
  { hasLimit, ...options }: CancelJobOptions,
  { scope, failureLimitKey }: { readonly scope: string; readonly failureLimitKey?: string | null },
  failure: JobFailure,
  now: Micros,
): Submission {
  return {
    ...options,
    ...((hasLimit || !isCancellation(failure)) && fromStoredKey(failureLimitKey)),
    scope,
    id: timedId(now),
    payload: 'null',
    metadata: null,
    trace: null,
    notBefore: null,
    timeoutMs: null,
    retryPolicy: null,
    uniqueKey: null,
    after: [],
  };
}
