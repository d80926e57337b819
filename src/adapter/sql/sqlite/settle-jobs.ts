import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { SettlementRow } from '../dialect.ts';
import { stateUnlessCancelled } from '../shared/state-unless-cancelled.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';
import { movedJobs } from './owned-by.ts';
import { recordOwned } from './record-owned.ts';

const columns = [
  'scope_hash',
  'id',
  'ordinal',
  'token',
  'outcome',
  'new_progress',
  'new_message',
  'new_result_ref',
  'new_reason',
  'new_error',
  'new_next_run_at',
] as const;

/** Step 1 of a settlement: records the attempts' outcomes. */
export function recordSettled(t: Tables, settlements: readonly SettlementRow[], now: Micros): Statement {
  return recordOwned(t, settlements, columns, {
    state: stateUnlessCancelled(sql`case when r.outcome = 'rescheduled' then 'failed' else r.outcome end`, 'j'),
    progress: sql`max(j.progress, coalesce(r.new_progress, 0))`,
    message: sql`coalesce(r.new_message, j.progress_message)`,
    reason: sql`case when j.cancel_requested_at is null then r.new_reason else 'cancel_requested' end`,
    error: sql`r.new_error`,
    resultRef: sql`case when r.outcome = 'succeeded' and j.cancel_requested_at is null then r.new_result_ref end`,
    endedAt: now,
  });
}

/** Step 2 of a settlement: updates the jobs and returns their new states. */
export function settleJobs(t: Tables, settlements: readonly SettlementRow[], now: Micros): Statement {
  return prepared(sql`
    update ${t.job}
    set state = ${stateUnlessCancelled(sql`case when o.is_queued then 'queued' else o.outcome end`)},
        attempt_token = null, executor_id = null,
        attempt_limit = attempt_limit + (o.outcome = 'snoozed' and cancel_requested_at is null),
        failure_count = failure_count + (o.outcome in ('failed', 'rescheduled') and cancel_requested_at is null),
        next_run_at = case when o.is_queued and cancel_requested_at is null then o.new_next_run_at else next_run_at end,
        progress = max(progress, coalesce(o.new_progress, 0)),
        progress_message = coalesce(o.new_message, progress_message),
        result_ref = case when o.outcome = 'succeeded' and cancel_requested_at is null then o.new_result_ref end,
        failure_reason = case when cancel_requested_at is null then o.new_reason else 'cancel_requested' end,
        last_error = coalesce(o.new_error, last_error),
        finished_at = case when o.is_queued and cancel_requested_at is null then null else ${now} end,
        unique_hash = case when o.is_queued and cancel_requested_at is null then unique_hash end,
        revision = revision + 1
    from (
      select r.scope_hash as o_scope_hash, r.id as o_id, r.token as o_token, r.outcome,
             r.outcome in ('rescheduled', 'snoozed') as is_queued,
             r.new_progress, r.new_message, r.new_result_ref, r.new_reason, r.new_error, r.new_next_run_at
      from ${jsonRows(settlements, columns)} as r
    ) as o
    where scope_hash = o.o_scope_hash and id = o.o_id and attempt_token = o.o_token
    ${movedJobs(t)}
  `);
}
