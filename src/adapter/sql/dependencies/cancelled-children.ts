import type { Tables } from '../tables.ts';
import { sql, type Raw, type Statement } from '../statement.ts';
import { isBatch } from './is-batch.ts';

/**
 * The keys of the `children` (see `SqlDialect.childrenOf`) that were cancelled because a parent didn't succeed. Sorted
 * by key, the order in which job rows are locked.
 *
 * @param currentRead see `Run.currentRead`. With it, all children are returned, because their states may be outdated.
 */
export function cancelledChildren(t: Tables, children: Statement, currentRead?: Raw): Statement {
  if (currentRead !== undefined) {
    return sql`select job_id as id from (${children} ${currentRead}) c where not ${isBatch('c.job_id')} order by job_id`;
  }

  return sql`${selectCancelled(t, children, sql`c.scope_hash, c.id`)} order by c.scope_hash, c.id`;
}

export function countCancelledChildren(t: Tables, children: Statement): Statement {
  return selectCancelled(t, children, sql`count(*) as count`);
}

/**
 * Excludes explicitly cancelled jobs, which have a different failure reason. A subquery, because with a join and no
 * statistics PostgreSQL reads all jobs of the scope for each child.
 */
function selectCancelled(t: Tables, children: Statement, columns: Statement): Statement {
  return sql`
    with candidates(scope_hash, id) as ${t.syntax.materialized} (${children})
    select ${columns}
    from candidates c
    where (
      select j.state = 'cancelled' and j.failure_reason = 'cancelled_by_parent'
      from ${t.job} j where j.scope_hash = c.scope_hash and j.id = c.id
    )
  `;
}
