import { v4 as uuidV4 } from 'uuid';
import type { Attempt, RunningAttempt } from '../../core/contracts/attempt.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { isCrash } from '../../core/stores/claim-rules.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Starts a queued job: issues a fencing token, counts the attempt, resets the progress and inserts the attempt row. */
export function startJob(database: MemoryDatabase, job: StoredJob, executorId: string, now: Micros): Attempt {
  const token = uuidV4();
  const started = database.jobs.update(job, {
    state: 'running',
    token,
    executorId,
    attemptCount: job.attemptCount + 1,
    startedAt: now,
    progress: 0,
    progressMessage: null,
  });

  const ref = { scope: job.scope, id: job.id, attempt: started.attemptCount, token };
  database.attempts.put(attemptKeyOf(ref), {
    ...ref,
    executorId,
    state: 'running',
    progress: 0,
    progressMessage: null,
    failureReason: null,
    error: null,
    resultRef: null,
    startedAt: now,
    endedAt: null,
    ...(isRealKey(job.limitKey) && { limitKey: job.limitKey }),
  });

  return attemptOf(started, token, now);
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

function attemptOf(job: StoredJob, token: string, startedAt: Micros): Attempt {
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
    trace: job.trace,
    startedAt,
    ...(isCrash(job.failureReason) && { isAfterCrash: true }),
    ...(job.failure !== undefined && { failure: job.failure }),
  });
}
