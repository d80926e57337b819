import type { AttemptSnapshot, JobDetails, JobSnapshot } from '../../core/job/snapshot.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { firstLineOf } from '../../core/basics/text.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { StoredAttempt } from './stored-attempt.ts';
import type { StoredJob } from './stored-job.ts';

/** Returns a frozen snapshot with fresh Dates, because freezing doesn't make a Date immutable. */
export function snapshotOf(job: StoredJob): JobSnapshot {
  return Object.freeze({
    scope: job.scope,
    id: job.id,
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
    ...(job.failure !== undefined && { failure: job.failure }),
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
