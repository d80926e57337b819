import type { Tables } from '../tables.ts';
import type { DependenciesBy } from './dependencies-by.ts';
import { Raw, sql, type Statement } from '../statement.ts';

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
 *
 * @param currentRead see `Run.currentRead`. In an old snapshot, `waiting` may be outdated, but never `dead` or `ready`.
 */
export function parentsState(t: Tables, dependenciesBy: DependenciesBy, currentRead?: Raw): Statement {
  const parents = sql`select 1 ${dependenciesBy(t, 'job_id', { scopeHash: 'j.scope_hash', id: 'j.id' })}`;
  const state = (lock: Raw, ifDead = sql`'dead'`) => sql`
    case when (${parents} and ${stateOfParent(t, 'cancelled', currentRead)} in ('failed', 'cancelled') limit 1${lock}) = 1 then ${ifDead}
         when (${parents} and ${stateOfParent(t, '', currentRead)} <> 'succeeded' limit 1${lock}) = 1 then 'waiting'
         else 'ready' end
  `;
  if (currentRead === undefined) {
    return state(new Raw(''));
  }

  // A snapshot that has the job has its dependencies too. Locking them would delay other transactions' new children.
  // It may also have those of a deleted job with the same id, so `dead` is confirmed.
  const isInSnapshot = sql`(select s.created_at from ${t.job} s where s.scope_hash = j.scope_hash and s.id = j.id) = j.created_at`;
  const latest = state(new Raw(` ${currentRead.sql}`));
  return sql`case when ${isInSnapshot} then ${state(new Raw(''), latest)} else ${latest} end`;
}

/**
 * The state of the parent in dependency `d`. A subquery, because with a join and no statistics PostgreSQL reads all
 * jobs of the scope for each child.
 *
 * @param ofNone the state to assume for a deleted parent
 * @param currentRead confirms that a parent which is missing, failed or cancelled in the snapshot still is
 */
export function stateOfParent(t: Tables, ofNone: string, currentRead?: Raw): Statement {
  const state = sql`select p.state from ${t.job} p where p.scope_hash = d.scope_hash and p.id = d.parent_id`;

  return currentRead === undefined
    ? sql`coalesce((${state}), ${ofNone})`
    : sql`coalesce((${state} and p.state not in ('failed', 'cancelled')), (${state} ${currentRead}), ${ofNone})`;
}
