import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { stateUnlessCancelled } from '../shared/state-unless-cancelled.ts';
import { sql, type Statement } from '../statement.ts';
import { ownedBy } from './owned-by.ts';
import { recordOwned } from './record-owned.ts';

/** Step 1 of a release: records the attempts whose jobs have a cancel request. Other released attempts leave no row. */
export function recordCancelled(t: Tables, attempts: readonly AttemptKeyRow[], now: Micros): Statement {
  return recordOwned(
    t,
    attempts,
    ['scope_hash', 'id', 'ordinal', 'token'],
    { state: sql`'cancelled'`, reason: sql`'cancel_requested'`, endedAt: now },
    sql`j.cancel_requested_at is not null`,
  );
}

/**
 * Last step of a release: undoes the claims. A job with a cancel request is cancelled instead of requeued, because no
 * claim could start it.
 */
export function releaseJobs(t: Tables, attempts: readonly AttemptKeyRow[], now: Micros): Statement {
  return sql`
    update ${t.job}
    set state = ${stateUnlessCancelled(sql`'queued'`)},
        attempt_token = null, executor_id = null,
        attempt_count = attempt_count - (cancel_requested_at is null),
        progress = 0, progress_message = null,
        failure_reason = case when cancel_requested_at is null then failure_reason else 'cancel_requested' end,
        finished_at = case when cancel_requested_at is null then null else ${now} end,
        unique_hash = case when cancel_requested_at is null then unique_hash end,
        revision = revision + 1
    ${ownedBy(t, attempts)}
  `;
}
