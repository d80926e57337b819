import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { Candidates } from '../dialect.ts';
import { isParent } from '../dependencies/is-parent.ts';
import { resolveCandidates, resolveVerdicts } from '../dependencies/resolve-candidates.ts';
import type { LockWaitPolicy } from './lock-wait-policy.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Queues awaiting jobs whose parents have all succeeded. Cancels those with a failed, cancelled or deleted parent,
 * along with their awaiting descendants.
 *
 * This must be a separate statement after the one that finishes the parents: merged into that one, it would read the
 * parents' states from an old snapshot (measured: 733 of 1,600 children were left awaiting). It locks no parent,
 * because one slow transaction there would block everything behind it. The candidates are materialized first:
 * otherwise, without statistics, the planner starts by joining the parents with all awaiting jobs of their scope.
 *
 * The children of a cancelled job are looked up per job (`lateral`, `offset 0`), and only if it has any. The state is
 * checked outside the joins. Inside them, the planner expects few awaiting jobs and reads them all for each updated job
 * (measured: 20 s instead of 0.2 s to cancel 3,000 jobs).
 */
export function resolveJobs(t: Tables, candidates: Candidates, now: Micros, lockWaitPolicy: LockWaitPolicy): Statement {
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
      select dead.scope_hash, child.id
      from dead
      cross join lateral (
        select d.job_id as id from ${t.dependency} d where d.scope_hash = dead.scope_hash and d.parent_id = dead.id
        offset 0
      ) as child
      where ${isParent(t, { scopeHash: 'dead.scope_hash', id: 'dead.id' })}
        and (select j.state from ${t.job} j where j.scope_hash = dead.scope_hash and j.id = child.id) = 'awaiting'
    ),
    decided(scope_hash, id, new_state) as (
      select scope_hash, id, 'cancelled' from dead
      union all
      select scope_hash, id, 'queued' from verdicts where is_ready = 1
    ),
    locked as materialized (
      select j.scope_hash, j.id, j.state, d.new_state
      from decided d join ${t.job} j on j.scope_hash = d.scope_hash and j.id = d.id
      order by j.scope_hash, j.id
      for update of j ${lockWaitPolicy}
    )
    update ${t.job} j
    set state = l.new_state,
        failure_reason = case when l.new_state = 'cancelled' then 'cancelled_by_parent' end,
        finished_at = case when l.new_state = 'cancelled' then ${now}::bigint end,
        next_run_at = greatest(j.next_run_at, ${now}::bigint),
        retry_until = j.retry_until + greatest(${now}::bigint - j.next_run_at, 0),
        unique_hash = case when l.new_state = 'queued' then j.unique_hash end,
        revision = j.revision + 1
    from locked l
    where j.scope_hash = l.scope_hash and j.id = l.id and l.state = 'awaiting'
    returning j.scope_hash, j.id, j.state, j.scope, j.name, j.version, j.queue
  `;
}
