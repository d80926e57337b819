import type { Recovery } from '../../../core/contracts/job-store.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { stateUnlessCancelled } from '../shared/state-unless-cancelled.ts';
import { sql, type Statement } from '../statement.ts';
import { ownedAttempts } from './owned-attempts.ts';
import { mayBeParent } from './may-be-parent.ts';
import type { WhereLocked } from './past-locks.ts';

/**
 * Ends attempts whose executor is gone, and requeues, interrupts or cancels their jobs in the same statement. A job
 * that is requeued is therefore never visible as `interrupted`.
 */
export function recoverAttempts(
  t: Tables,
  attempts: readonly AttemptKeyRow[],
  { requeue, reason }: Recovery,
  now: Micros,
  whereLocked: WhereLocked,
): Statement {
  const mayRunAgain = sql`(${requeue} = 'always' or (${requeue} = 'declared' and on_interrupt = 'requeue')) and attempt_count < attempt_limit`;

  return sql`
    with ${ownedAttempts(t, attempts, whereLocked)},
    decided as materialized (
      select *, ${stateUnlessCancelled(sql`case when ${mayRunAgain} then 'queued' else 'interrupted' end`)} as new_state
      from owned
    ),
    jobs as (
      update ${t.job} j
      set state = d.new_state,
          attempt_token = null, executor_id = null,
          next_run_at = case when d.new_state = 'queued' then ${now}::bigint else j.next_run_at end,
          failure_reason = case when d.new_state = 'cancelled' then 'cancel_requested' else ${reason} end,
          finished_at = case when d.new_state <> 'queued' then ${now}::bigint end,
          unique_hash = case when d.new_state = 'queued' then j.unique_hash end,
          revision = j.revision + 1
      from decided d
      where j.scope_hash = d.scope_hash and j.id = d.id and j.attempt_token = d.token
    ),
    attempts as (
      ${recordAttempts(
        t,
        sql`
          select scope_hash, id, ordinal, token, executor_id,
                 case when new_state = 'cancelled' then 'cancelled' else 'interrupted' end, progress, progress_message,
                 case when new_state = 'cancelled' then 'cancel_requested' else ${reason} end, null, null,
                 coalesce(started_at, ${now}), ${now}::bigint
          from decided
        `,
      )}
    )
    select scope_hash, id, ordinal, token, new_state as state,
           ${mayBeParent(t, { scopeHash: 'ended.scope_hash', id: 'ended.id', revision: 'ended.revision' })} as is_parent
    from decided as ended
  `;
}
