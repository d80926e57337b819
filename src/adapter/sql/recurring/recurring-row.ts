import type { RecurringJob } from '../../../core/contracts/recurring-store.ts';
import { limitKeysOf } from '../../../core/job/limit-key.ts';
import type { JobState, OnInterrupt } from '../../../core/job/states.ts';
import { storedFieldsOf } from '../../../core/job/stored-fields.ts';
import { numberOrNull } from '../job-row.ts';
import type { Row } from '../statement.ts';

export function toRecurringJob(row: Row): RecurringJob {
  const { metadata, retryPolicy, ...others } = storedFieldsOf(row.metadata, row.retry_policy);

  return {
    scope: row.scope as string,
    id: row.id as string,
    cron: row.cron as string,
    timeZone: row.time_zone as string,
    template: {
      scope: row.scope as string,
      name: row.name as string,
      version: row.version as string,
      payload: row.payload as string,
      queue: row.queue as string,
      priority: Number(row.priority),
      maxAttempts: Number(row.max_attempts),
      onInterrupt: row.on_interrupt as OnInterrupt,
      timeoutMs: numberOrNull(row.timeout_ms),
      retryPolicy,
      lifetimeMs: numberOrNull(row.lifetime_ms),
      metadata,
      ...limitKeysOf({ limitKey: row.limit_key, failureLimitKey: row.failure_limit_key }),
    },
    missed: row.missed === 'all' ? { upTo: Number(row.missed_limit) } : (row.missed as 'one' | 'none'),
    overlap: row.overlap as RecurringJob['overlap'],
    nextFireAt: numberOrNull(row.next_fire_at),
    lastFireAt: numberOrNull(row.last_fire_at),
    isPaused: Boolean(row.paused),
    lastState: (row.last_state ?? null) as JobState | null,
    lastJobId: (row.last_job_id ?? null) as string | null,
    ...others,
  };
}
