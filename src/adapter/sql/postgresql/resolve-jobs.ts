import type { Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import { resolveCandidates, stateOfParent, type Candidates } from '../dependencies.ts';
import { childrenOf } from './children-of.ts';
import { dependenciesBy } from './dependencies-by.ts';
import { hasKey } from './key-joins.ts';
import type { LockWaitPolicy } from './lock-wait-policy.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Queues awaiting jobs whose parents have all succeeded. Cancels those with a failed, cancelled or deleted parent,
 * along with their awaiting descendants.
 *
 * This must be a separate statement after the one that finishes the parents: merged into that one, it would read the
 * parents' states from an old snapshot (measured: 733 of 1,600 children were left awaiting). It locks no parent,
 * because one slow transaction there would block everything behind it.
 *
 * Every table is read by key, in a subquery for each row. As joins, these reads are quadratic if the statistics show
 * few awaiting jobs or an empty table.
 */
export function resolveJobs(t: Tables, candidates: Candidates, now: Micros, lockWaitPolicy: LockWaitPolicy): Statement {
  return sql`
    with recursive
    candidates(scope_hash, id) as materialized (${resolveCandidates(t, candidates, childrenOf)}),
    verdicts as materialized (
      select v.*
      from (select distinct scope_hash, id from candidates order by scope_hash, id) c
      cross join lateral (
        select scope_hash, job_id as id,
               max((state in ('failed', 'cancelled'))::int) as is_dead, min((state = 'succeeded')::int) as is_ready
        from (
          select d.scope_hash, d.job_id, ${stateOfParent(t, 'cancelled')} as state
          from (${dependenciesBy(t, 'job_id', { scopeHash: 'c.scope_hash', id: 'c.id' })}) d
          offset 0
        ) parents
        group by scope_hash, job_id
      ) v
      where (select j.state from ${t.job} j where j.scope_hash = c.scope_hash and j.id = c.id) = 'awaiting'
        and (v.is_dead = 1 or v.is_ready = 1)
      limit ${candidates.limit}
    ),
    dead(scope_hash, id) as (
      select scope_hash, id from verdicts where is_dead = 1
      union
      select d.scope_hash, d.job_id
      from dead
      cross join lateral (${dependenciesBy(t, 'parent_id', { scopeHash: 'dead.scope_hash', id: 'dead.id' })}) d
      where (select j.state from ${t.job} j where j.scope_hash = dead.scope_hash and j.id = d.job_id) = 'awaiting'
    ),
    decided(scope_hash, id, new_state) as (
      select scope_hash, id, 'cancelled' from dead
      union all
      select scope_hash, id, 'queued' from verdicts where is_ready = 1
    ),
    locked as materialized (
      select d.*, j.state
      from (select * from decided order by scope_hash, id) d
      cross join lateral (
        select j.state from ${t.job} j where j.scope_hash = d.scope_hash and j.id = d.id for update ${lockWaitPolicy}
      ) j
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
    where ${hasKey('j', 'l')} and l.state = 'awaiting'
    returning j.scope_hash, j.id, j.state, j.scope, j.name, j.version, j.queue, j.dedupe_hash, j.limit_key
  `;
}
