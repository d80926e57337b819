import type { Recovery } from '../../../core/contracts/job-store.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { stateUnlessCancelled } from '../shared/state-unless-cancelled.ts';
import { sql, type Statement } from '../statement.ts';
import { ownedBy } from './owned-by.ts';
import { recordOwned } from './record-owned.ts';

/** Step 1 of recovery: ends the attempts as interrupted, or as cancelled if that was requested. */
export function recordInterrupted(
  t: Tables,
  attempts: readonly AttemptKeyRow[],
  { reason }: Recovery,
  now: Micros,
): Statement {
  return recordOwned(t, attempts, ['scope_hash', 'id', 'ordinal', 'token'], {
    state: stateUnlessCancelled(sql`'interrupted'`, 'j'),
    reason: sql`case when j.cancel_requested_at is null then ${reason} else 'cancel_requested' end`,
    endedAt: now,
  });
}

/** Step 2 of recovery: requeues, interrupts or cancels the jobs. A requeued job is never visible as `interrupted`. */
export function recoverJobs(
  t: Tables,
  attempts: readonly AttemptKeyRow[],
  { requeue, reason }: Recovery,
  now: Micros,
): Statement {
  const mayRunAgain = sql`(${requeue} = 'always' or (${requeue} = 'declared' and on_interrupt = 'requeue')) and attempt_count < attempt_limit`;

  return sql`
    update ${t.job}
    set state = ${stateUnlessCancelled(sql`case when ${mayRunAgain} then 'queued' else 'interrupted' end`)},
        attempt_token = null, executor_id = null,
        next_run_at = case when cancel_requested_at is null and ${mayRunAgain} then ${now} else next_run_at end,
        failure_reason = case when cancel_requested_at is null then ${reason} else 'cancel_requested' end,
        finished_at = case when cancel_requested_at is null and ${mayRunAgain} then null else ${now} end,
        unique_hash = case when cancel_requested_at is null and ${mayRunAgain} then unique_hash end,
        revision = revision + 1
    ${ownedBy(t, attempts)}
  `;
}
