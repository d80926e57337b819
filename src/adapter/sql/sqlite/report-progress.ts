import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';
import type { ProgressReportRow } from '../attempt-rows.ts';
import { recordOwned } from './record-owned.ts';

const columns = ['scope_hash', 'id', 'ordinal', 'token', 'new_progress', 'new_message'] as const;

/** Step 1 of a progress report: updates the attempts. Skips jobs with a cancel request or a higher progress. */
export function reportAttemptProgress(t: Tables, reports: readonly ProgressReportRow[]): Statement {
  return recordOwned(
    t,
    reports,
    columns,
    {
      state: sql`'running'`,
      progress: sql`r.new_progress`,
      message: sql`coalesce(r.new_message, j.progress_message)`,
      endedAt: null,
    },
    sql`j.cancel_requested_at is null and j.progress <= r.new_progress`,
  );
}

/** Step 2 of a progress report: updates the jobs of the attempts that step 1 wrote. */
export function reportJobProgress(t: Tables, reports: readonly ProgressReportRow[]): Statement {
  return sql`
    update ${t.job}
    set progress = o.new_progress, progress_message = coalesce(o.new_message, progress_message), revision = revision + 1
    from (
      select r.scope_hash as o_scope_hash, r.id as o_id, r.new_progress, r.new_message from ${jsonRows(reports, columns)} as r
    ) as o
    where scope_hash = o.o_scope_hash and id = o.o_id
  `;
}
