import type { Tables } from '../tables.ts';
import type { AttemptKeyRow } from '../attempt-rows.ts';
import { sql, type Statement } from '../statement.ts';
import type { WhereLocked } from './past-locks.ts';
import { hasState } from '../has-state.ts';

/**
 * The first CTEs of a statement that ends attempts. `owned` has the attempts that still own their jobs, with the jobs'
 * columns. The jobs are locked in key order.
 */
export function ownedAttempts(t: Tables, attempts: readonly AttemptKeyRow[], whereLocked: WhereLocked): Statement {
  return sql`
    asked as materialized (
      select * from json_to_recordset(${JSON.stringify(attempts)}::json) as o(scope_hash varchar, id varchar, ordinal integer, token varchar)
      limit ${attempts.length}
    ),
    owned as materialized (
      select asked.*, j.cancel_requested_at, j.on_interrupt, j.attempt_count, j.attempt_limit, j.revision,
             j.executor_id, j.started_at, j.progress, j.progress_message
      from asked
      join ${t.job} j on j.scope_hash = asked.scope_hash and j.id = asked.id and j.attempt_token = asked.token
        and j.attempt_count = asked.ordinal and ${hasState('j.state', 'running')}
      order by j.scope_hash, j.id
      for update of j ${whereLocked}
    )
  `;
}
