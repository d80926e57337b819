import type { Tables } from '../tables.ts';
import type { RowKey } from '../job-row.ts';
import { sql, values, type Statement } from '../statement.ts';
import { dependenciesBy } from './dependencies-by.ts';
import { hasKey } from './key-joins.ts';
import { hasState } from '../conditions.ts';

/**
 * The lock timeout. Ample for a settlement (the write of a parent's outcome) in progress; an application transaction
 * may lock a parent much longer.
 */
const longestWait = '2s';

/**
 * Increments the revision of the running jobs (parents) that the new jobs `children` depend on, so that a concurrent
 * settlement notices the children. Runs after the children commit and before their parents' states are read. It waits
 * for a settlement in progress, so that the later read of those states sees the outcome. A later settlement finds its
 * job changed and queues or cancels the children itself. No lock outlives the statement.
 */
export function touchParents(t: Tables, children: readonly RowKey[]): Statement {
  return sql`
    with children(scope_hash, id) as (${values(children)}),
    parents as materialized (
      select p.*
      from (
        select distinct d.scope_hash, d.parent_id
        from children c
        cross join lateral (${dependenciesBy(t, 'job_id', { scopeHash: 'c.scope_hash', id: 'c.id' })}) d
        order by d.scope_hash, d.parent_id
      ) d
      cross join lateral (
        select p.scope_hash, p.id from ${t.job} p
        where p.scope_hash = d.scope_hash and p.id = d.parent_id and ${hasState('p.state', 'running')}
        for update
      ) p
      where (select set_config('lock_timeout', ${longestWait}, true)) is not null
    )
    update ${t.job} j
    set revision = j.revision + 1
    from parents p
    where ${hasKey('j', 'p')}
  `;
}
