import type { JobTemplate, RecurringJob, RecurringUpsert } from '../../core/contracts/recurring-store.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import type { StoredJob } from './stored-job.ts';

/** The row of a recurring job, deeply frozen. */
export type StoredRecurringJob = Omit<RecurringJob, 'lastState' | 'lastJobId'>;

/**
 * Merges an upsert into the stored row. Keeps `lastFireAt` and `isPaused`, and also `nextFireAt` unless cron or time
 * zone changed.
 */
export function upserted(job: RecurringUpsert, stored: StoredRecurringJob | undefined): StoredRecurringJob {
  const { scope, id, cron, timeZone, missed, overlap } = job;
  const isSameSchedule = stored?.cron === cron && stored.timeZone === timeZone;

  return {
    scope,
    id,
    cron,
    timeZone,
    template: templateOf(job.template, scope),
    missed: typeof missed === 'string' ? missed : Object.freeze({ ...missed }),
    overlap,
    nextFireAt: isSameSchedule ? (stored.nextFireAt ?? job.nextFireAt) : job.nextFireAt,
    lastFireAt: stored?.lastFireAt ?? null,
    isPaused: stored?.isPaused ?? false,
  };
}

/** @param last the newest job that the recurring job has enqueued */
export function recurringJobOf(stored: StoredRecurringJob, last: StoredJob | undefined): RecurringJob {
  return Object.freeze({ ...stored, lastState: last?.state ?? null, lastJobId: last?.id ?? null });
}

/** Copies the template without per-job fields, because the caller may pass a whole submission. */
function templateOf(template: JobTemplate, scope: string): JobTemplate {
  const { name, version, payload, queue, priority, maxAttempts, onInterrupt, timeoutMs, lifetimeMs } = template;
  const { retryPolicy, metadata } = template;

  return Object.freeze({
    scope,
    name,
    version,
    payload,
    queue,
    priority,
    maxAttempts,
    onInterrupt,
    timeoutMs,
    lifetimeMs,
    retryPolicy: retryPolicy === null || retryPolicy === false ? retryPolicy : Object.freeze({ ...retryPolicy }),
    metadata: metadata === null ? null : Object.freeze({ ...metadata }),
    ...limitKeysOf(template),
  });
}
