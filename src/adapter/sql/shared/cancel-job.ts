import type { Micros } from '../../../core/basics/time.ts';
import type { MovedRow } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

export interface Cancelling {
  readonly reason?: string | null;
  readonly actor?: string | null;
}

export interface CancelledRow extends MovedRow {
  readonly state: 'running' | 'cancelled';
  readonly scope: string;
}

/**
 * Cancels a job, or requests cancellation if it is running. One statement covers all active states: two would miss a
 * job that starts in between. A running job that already has a cancel request isn't updated.
 */
export function cancelJob(
  t: Tables,
  scopeHash: string,
  id: string,
  how: Cancelling,
  now: Micros,
  condition: Statement,
): Statement {
  return sql`
    update ${t.job}
    set ${cancelled(how, now)}
    where scope_hash = ${scopeHash} and id = ${id} and ${isOpen} ${condition}
    returning scope_hash, id, scope, state
  `;
}

/**
 * The bulk form of `cancelJob`.
 *
 * @param free selects the keys of the jobs that may be updated (`SqlDialect.freeJobs`)
 */
export function cancelJobs(t: Tables, free: Statement, how: Cancelling, now: Micros, condition: Statement): Statement {
  return sql`
    with free(scope_hash, id) as materialized (${free})
    update ${t.job}
    set ${cancelled(how, now)}
    where (scope_hash, id) in (select scope_hash, id from free) and ${isOpen} ${condition}
    returning scope_hash, id, scope, state
  `;
}

const isOpen = sql`state in ('awaiting', 'queued', 'running') and (state <> 'running' or cancel_requested_at is null)`;

function cancelled({ reason = null, actor = null }: Cancelling, now: Micros): Statement {
  return sql`
    state = case when state = 'running' then 'running' else 'cancelled' end,
    cancel_requested_at = ${now}, cancel_reason = ${reason},
    failure_reason = case when state = 'running' then failure_reason else 'cancel_requested' end,
    finished_at = case when state = 'running' then null else ${now} end,
    unique_hash = case when state = 'running' then unique_hash else null end,
    changed_by = ${actor},
    revision = revision + 1
  `;
}
