import type { Tables } from '../tables.ts';
import { sql, type Raw, type Statement } from '../statement.ts';

/** Selects one failed, cancelled or deleted parent, if there is any. Such a parent prevents a retry of the job. */
export function deadParents(t: Tables, scopeHash: string | Raw, id: string | Raw): Statement {
  return sql`
    select d.parent_id
    from ${t.dependency} d
    where d.scope_hash = ${scopeHash} and d.job_id = ${id} and ${stateOfParent(t, 'cancelled')} in ('failed', 'cancelled')
    limit 1
  `;
}

/** The parents of a job that haven't succeeded, with their states; null for a deleted parent. */
export function awaitedParents(t: Tables, scopeHash: string, id: string): Statement {
  return sql`
    select d.parent_id as id, p.state
    from ${t.dependency} d left join ${t.job} p on p.scope_hash = d.scope_hash and p.id = d.parent_id
    where d.scope_hash = ${scopeHash} and d.job_id = ${id} and coalesce(p.state, '') <> 'succeeded'
  `;
}

/** The state of a requeued job: `awaiting` if a parent hasn't succeeded, otherwise `queued`. */
export function stateByParents(t: Tables, scopeHash: string | Raw, id: string | Raw): Statement {
  return sql`
    case when exists (
      select 1
      from ${t.dependency} d
      where d.scope_hash = ${scopeHash} and d.job_id = ${id} and ${stateOfParent(t, '')} <> 'succeeded'
    ) then 'awaiting' else 'queued' end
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
