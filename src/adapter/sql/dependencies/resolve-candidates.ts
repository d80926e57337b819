import type { Tables } from '../tables.ts';
import type { Candidates } from '../dialect.ts';
import { hasState } from '../has-state.ts';
import { isParent } from './is-parent.ts';
import { sql, values, type Statement } from '../statement.ts';

/**
 * Selects the keys of the jobs to resolve, that is, to queue or cancel according to their parents' states. Uses the
 * indexes `durable_job_dependency_resolve` and `durable_job_awaiting`.
 */
export function resolveCandidates(t: Tables, { of, keys }: Candidates): Statement {
  switch (of) {
    case 'keys':
      return values(keys);
    case 'children':
      return sql`
        select d.scope_hash, d.job_id
        from (${values(keys)}) as parents cross join ${t.dependency} d
        where d.scope_hash = parents.column1 and d.parent_id = parents.column2
          and ${isParent(t, { scopeHash: 'parents.column1', id: 'parents.column2' })}
      `;
    case 'all':
      return sql`select j.scope_hash, j.id from ${t.job} j where j.state = 'awaiting'`;
  }
}

/**
 * For each `awaiting` job in the enclosing statement's CTE `candidates`: whether a parent failed, was cancelled or was
 * deleted (`is_dead`), and whether all parents succeeded (`is_ready`). `cross join` fixes the join order on SQLite.
 */
export function resolveVerdicts(t: Tables): Statement {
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
