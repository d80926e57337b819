import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { Candidates } from '../dialect.ts';
import { isParent } from '../dependencies/is-parent.ts';
import { resolveCandidates, resolveVerdicts } from '../dependencies/resolve-candidates.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Queues awaiting jobs whose parents have all succeeded. Cancels those with a failed, cancelled or deleted parent,
 * along with their awaiting descendants. Runs after the statement that finished the parents.
 *
 * The candidates are materialized: merged into the join, they are recomputed for each awaiting job (measured: 10 s
 * instead of 20 ms for the children of 1,000 parents among 5,000).
 *
 * `cross join`, the state subquery and the unary `+` force lookups by key. Otherwise SQLite scans all awaiting jobs for
 * each child (measured: 8 s instead of 0.2 s to cancel a parent of 4,000).
 */
export function resolveJobs(t: Tables, candidates: Candidates, now: Micros): Statement {
  return sql`
    with recursive
    candidates(scope_hash, id) as materialized (${resolveCandidates(t, candidates)}),
    verdicts as materialized (
      select * from (${resolveVerdicts(t)}) as v where is_dead = 1 or is_ready = 1
      order by scope_hash, id limit ${candidates.limit}
    ),
    dead(scope_hash, id) as (
      select scope_hash, id from verdicts where is_dead = 1
      union
      select d.scope_hash, d.job_id
      from dead cross join ${t.dependency} d
      where d.scope_hash = dead.scope_hash and d.parent_id = dead.id
        and ${isParent(t, { scopeHash: 'dead.scope_hash', id: 'dead.id' })}
        and (select j.state from ${t.job} j where j.scope_hash = d.scope_hash and j.id = d.job_id) = 'awaiting'
    ),
    decided(new_scope_hash, new_id, new_state) as materialized (
      select scope_hash, id, 'cancelled' from dead
      union all
      select scope_hash, id, 'queued' from verdicts where is_ready = 1
    )
    update ${t.job}
    set state = decided.new_state,
        failure_reason = case when decided.new_state = 'cancelled' then 'cancelled_by_parent' end,
        finished_at = case when decided.new_state = 'cancelled' then ${now} end,
        next_run_at = max(next_run_at, ${now}),
        retry_until = retry_until + max(${now} - next_run_at, 0),
        unique_hash = case when decided.new_state = 'queued' then unique_hash end,
        revision = revision + 1
    from decided
    where scope_hash = +decided.new_scope_hash and id = +decided.new_id
    returning scope_hash, id, state, scope, name, version, queue
  `;
}
