import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { SettlementRow } from '../dialect.ts';
import { isParent } from '../shared/is-parent.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { stateUnlessCancelled } from '../shared/state-unless-cancelled.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import type { WhereLocked } from './past-locks.ts';
import { hasState } from '../has-state.ts';

/**
 * Records attempt outcomes of any kind, finding the jobs by primary key, and returns which of them may have children.
 * The jobs are locked first, in key order (unordered batches deadlocked 320 times in 300 rounds). The cancel request is
 * read from the locked row, so a cancellation that committed first is seen.
 *
 * A job is updated by the `ctid` of the locked row, which saves a lookup. If another transaction updated the job while
 * this statement waited for the lock, that `ctid` isn't in the snapshot. The job is then updated by primary key and
 * reported as a possible parent, because committing a child updates its parents (`touchParents`).
 *
 * A job with no attempts left isn't rescheduled.
 *
 * `limit` is a planner hint. Without it, the planner expects 100 rows and scans a table of tens of thousands of jobs.
 */
export function settleAttempts(
  t: Tables,
  settlements: readonly SettlementRow[],
  now: Micros,
  whereLocked: WhereLocked,
): Statement {
  const ended = endedBy(now);

  return prepared(sql`
    with decided as materialized (
      select o.*, j.ctid as place, j.executor_id, j.started_at,
             greatest(j.progress, coalesce(o.new_progress, 0)) as progress, coalesce(o.new_message, j.progress_message) as progress_message,
             ${stateUnlessCancelled(
               sql`case when o.outcome in ('rescheduled', 'snoozed') then 'queued' else o.outcome end`,
               'j',
             )} as new_state
      from (
        select * from json_to_recordset(${JSON.stringify(settlements)}::json) as x(
          scope_hash varchar, id varchar, ordinal integer, token varchar, outcome varchar, new_progress integer,
          new_message text, new_result_ref text, new_reason varchar, new_error text, new_next_run_at bigint
        )
        limit ${settlements.length}
      ) as o
      join ${t.job} j on j.scope_hash = o.scope_hash and j.id = o.id and j.attempt_token = o.token and j.attempt_count = o.ordinal
        and ${hasState('j.state', 'running')}
        and (o.outcome <> 'rescheduled' or j.attempt_count < j.attempt_limit or j.cancel_requested_at is not null)
      order by j.scope_hash, j.id
      for update of j ${whereLocked}
    ),
    unchanged as (
      update ${t.job} j set ${ended} from decided d where j.ctid = d.place returning d.token
    ),
    changed as (
      update ${t.job} j set ${ended} from decided d
      where j.scope_hash = d.scope_hash and j.id = d.id and j.attempt_token = d.token
        and d.token not in (select token from unchanged)
      returning d.token
    ),
    attempts as (
      ${recordAttempts(
        t,
        sql`
          select scope_hash, id, ordinal, token, executor_id,
                 case when new_state = 'cancelled' then 'cancelled' when outcome = 'rescheduled' then 'failed' else outcome end,
                 progress, progress_message, case when new_state = 'cancelled' then 'cancel_requested' else new_reason end, new_error,
                 case when new_state = 'succeeded' then new_result_ref end, coalesce(started_at, ${now}), ${now}::bigint
          from decided
        `,
      )}
    )
    select scope_hash, id, ordinal, token, new_state as state,
           ${isParent(t, { scopeHash: 'ended.scope_hash', id: 'ended.id' })} or token in (select token from changed) as is_parent
    from decided ended
  `);
}

function endedBy(now: Micros): Statement {
  return sql`
    state = d.new_state,
    attempt_token = null, executor_id = null,
    attempt_limit = j.attempt_limit + case when d.outcome = 'snoozed' and d.new_state = 'queued' then 1 else 0 end,
    failure_count = j.failure_count
      + case when d.outcome in ('failed', 'rescheduled') and d.new_state <> 'cancelled' then 1 else 0 end,
    next_run_at = case when d.new_state = 'queued' then d.new_next_run_at else j.next_run_at end,
    progress = d.progress,
    progress_message = d.progress_message,
    result_ref = case when d.new_state = 'succeeded' then d.new_result_ref end,
    failure_reason = case when d.new_state = 'cancelled' then 'cancel_requested' else d.new_reason end,
    last_error = coalesce(d.new_error, j.last_error),
    finished_at = case when d.new_state <> 'queued' then ${now}::bigint end,
    unique_hash = case when d.new_state = 'queued' then j.unique_hash end,
    revision = j.revision + 1
  `;
}
