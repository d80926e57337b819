import type { Micros } from '../../../core/basics/clock.ts';
import { hasState } from '../conditions.ts';
import { isParent, resolveCandidates, type Candidates } from '../dependencies.ts';
import type { DependenciesBy } from '../dialect.ts';
import type { RowKey } from '../job-row.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';

const resolvedColumns = columnsOf('job', [
  'scope_hash', 'id', 'state', 'scope', 'name', 'version', 'queue', 'priority', 'dedupe_hash', 'limit_key',
]); // prettier-ignore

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
export function resolveJobs(t: Tables, candidates: Candidates, now: Micros) {
  return sql`
    with recursive
    candidates(scope_hash, id) as materialized (${resolveCandidates(t, candidates, childrenOf)}),
    verdicts as materialized (
      select * from (${verdicts(t)}) as v where is_dead = 1 or is_ready = 1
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
    returning ${resolvedColumns}
  `;
}

/**
 * For each awaiting job among `candidates`: whether a parent failed, was cancelled or was deleted (`is_dead`), and
 * whether all parents succeeded (`is_ready`).
 */
function verdicts(t: Tables): Statement {
  return sql`
    select j.scope_hash, j.id,
           max(case when coalesce(p.state, 'cancelled') in ('failed', 'cancelled') then 1 else 0 end) as is_dead,
           min(case when p.state = 'succeeded' then 1 else 0 end) as is_ready
    from candidates c
    cross join ${t.job} j
    cross join ${t.dependency} d
    left join ${t.job} p on p.scope_hash = d.scope_hash and p.id = d.parent_id
    where j.scope_hash = c.scope_hash and j.id = c.id and ${hasState('j.state', 'awaiting')}
      and d.scope_hash = j.scope_hash and d.job_id = j.id
    group by j.scope_hash, j.id
  `;
}

/** The keys of the jobs that depend on `parents`, each once. `cross join` fixes the join order. */
export function childrenOf(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`
    select distinct d.scope_hash, d.job_id
    from (${values(parents)}) as parents cross join ${t.dependency} d
    where d.scope_hash = parents.column1 and d.parent_id = parents.column2
      and ${isParent(t, { scopeHash: 'parents.column1', id: 'parents.column2' })}
  `;
}

export const dependenciesBy: DependenciesBy = (t, by, { scopeHash, id }) => sql`
  from ${t.dependency} d
  where d.scope_hash = ${new Raw(scopeHash)} and d.${new Raw(by)} = ${new Raw(id)}
`;

/** Deletes the dependencies of these jobs on their parents. */
export function deleteDependencies(t: Tables, jobs: readonly RowKey[]): Statement {
  return sql`
    delete from ${t.dependency} where (scope_hash, job_id) in (${values(jobs)})
  `;
}
