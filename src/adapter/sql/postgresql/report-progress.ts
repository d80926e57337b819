import type { Tables } from '../tables.ts';
import type { ProgressReportRow } from '../attempt-rows.ts';
import { recordAttempts } from '../shared/record-attempts.ts';
import { sql, type Statement } from '../statement.ts';
import type { WhereLocked } from './past-locks.ts';
import { hasState } from '../has-state.ts';

/** Writes a batch of progress reports to jobs and attempts. Skips jobs with a cancel request or a higher progress. */
export function reportProgress(t: Tables, reports: readonly ProgressReportRow[], whereLocked: WhereLocked): Statement {
  return sql`
    with reports as materialized (
      select * from json_to_recordset(${JSON.stringify(reports)}::json) as r(
        scope_hash varchar, id varchar, ordinal integer, token varchar, new_progress integer, new_message text
      )
      limit ${reports.length}
    ),
    owned as materialized (
      select r.*, j.executor_id, j.started_at, j.next_run_at, coalesce(r.new_message, j.progress_message) as progress_message
      from reports r
      join ${t.job} j on j.scope_hash = r.scope_hash and j.id = r.id and j.attempt_token = r.token and j.attempt_count = r.ordinal
        and ${hasState('j.state', 'running')} and j.cancel_requested_at is null and j.progress <= r.new_progress
      order by j.scope_hash, j.id
      for update of j ${whereLocked}
    ),
    jobs as (
      update ${t.job} j
      set progress = o.new_progress, progress_message = o.progress_message, revision = j.revision + 1
      from owned o
      where j.scope_hash = o.scope_hash and j.id = o.id and j.attempt_token = o.token
    ),
    attempts as (
      ${recordAttempts(
        t,
        sql`
          select scope_hash, id, ordinal, token, executor_id, 'running', new_progress, progress_message, null, null, null,
                 coalesce(started_at, next_run_at), null::bigint
          from owned
        `,
      )}
    )
    select scope_hash, id, ordinal, token from owned
  `;
}
