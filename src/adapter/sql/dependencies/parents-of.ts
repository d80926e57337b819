import type { Tables } from '../tables.ts';
import type { DependenciesBy } from '../dialect.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * The jobs that a job depends on and that haven't succeeded, with their states; the state is null for a deleted one.
 */
export function awaitedParents(t: Tables, scopeHash: string, id: string): Statement {
  return sql`
    select d.parent_id as id, p.state
    from ${t.dependency} d left join ${t.job} p on p.scope_hash = d.scope_hash and p.id = d.parent_id
    where d.scope_hash = ${scopeHash} and d.job_id = ${id} and coalesce(p.state, '') <> 'succeeded'
  `;
}

/**
 * The `ParentsState` of the job `j`: `dead` if a parent failed, was cancelled or was deleted, `ready` if all parents
 * succeeded, otherwise `waiting`.
 */
export function parentsState(t: Tables, dependenciesBy: DependenciesBy): Statement {
  const parents = sql`select 1 ${dependenciesBy(t, 'job_id', { scopeHash: 'j.scope_hash', id: 'j.id' })}`;

  return sql`
    case when (${parents} and ${stateOfParent(t, 'cancelled')} in ('failed', 'cancelled') limit 1) = 1 then 'dead'
         when (${parents} and ${stateOfParent(t, '')} <> 'succeeded' limit 1) = 1 then 'waiting'
         else 'ready' end
  `;
}

/**
 * The state of the parent in dependency `d`. A subquery, because with a join and no statistics PostgreSQL reads all
 * jobs of the scope for each child.
 *
 * @param ofNone the state to assume for a deleted parent
 */
export function stateOfParent(t: Tables, ofNone: string): Statement {
  return sql`coalesce(
    (select p.state from ${t.job} p where p.scope_hash = d.scope_hash and p.id = d.parent_id), ${ofNone}
  )`;
}
