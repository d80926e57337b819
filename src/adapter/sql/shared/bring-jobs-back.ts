import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { deadParents, stateByParents } from './parents-of.ts';

/**
 * The attempts that a requeued job gets: the remaining ones (`rest`, `retryJob`) or a full set (`fresh`,
 * `resurrectJob`).
 */
export type Budget = 'rest' | 'fresh';

/**
 * Requeues finished jobs: the bulk form of `retryJob` and `resurrectJob`.
 *
 * @param free selects the keys of the jobs that may be updated (`SqlDialect.freeJobs`)
 */
export function bringJobsBack(
  t: Tables,
  free: Statement,
  budget: Budget,
  actor: string | null,
  now: Micros,
  condition: Statement,
): Statement {
  return sql`
    with free(scope_hash, id) as materialized (${free})
    update ${t.job} as j
    set state = ${stateByParents(t, ...key)},
        next_run_at = ${now},
        ${budget === 'fresh' ? afresh : sql``}
        ${clearedOf(actor)}
    where (scope_hash, id) in (select scope_hash, id from free) and ${canComeBack(t, budget)} ${condition}
    returning scope_hash, id, state
  `;
}

/** Assignments that give a job a full set of attempts and clear its retry deadline. */
export const afresh = sql`attempt_limit = attempt_count + max_attempts, failure_count = 0, retry_until = null,`;

/** Assignments that clear the outcome of a job's last run. */
export function clearedOf(actor: string | null): Statement {
  return sql`
    progress = 0, progress_message = null,
    last_error = null, failure_reason = null,
    cancel_requested_at = null, cancel_reason = null,
    result_ref = null, finished_at = null,
    changed_by = ${actor},
    revision = revision + 1
  `;
}

/** Selects those of the given jobs that can be requeued. */
export function returnableJobs(t: Tables, keys: readonly RowKey[], budget: Budget, condition: Statement): Statement {
  return sql`
    with wanted(scope_hash, id) as (${values(keys)})
    select scope_hash, id from ${t.job} j
    where (scope_hash, id) in (select scope_hash, id from wanted) and ${canComeBack(t, budget)} ${condition}
  `;
}

const key = [new Raw('j.scope_hash'), new Raw('j.id')] as const;

function canComeBack(t: Tables, budget: Budget): Statement {
  return sql`
    state in ('failed', 'cancelled', 'interrupted') ${budget === 'rest' ? sql`and attempt_count < attempt_limit` : sql``}
      and not exists (${deadParents(t, ...key)})
  `;
}
