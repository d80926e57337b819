import type { RowKey } from '../job-row.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { resolveCandidates } from './resolve-candidates.ts';

/**
 * The keys of the children (dependent jobs) of `parents` that were cancelled because a parent didn't succeed. Sorted by
 * key, the order in which job rows are locked.
 */
export function cancelledChildren(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`${selectCancelled(t, parents, sql`distinct j.scope_hash, j.id`)} order by j.scope_hash, j.id`;
}

export function countCancelledChildren(t: Tables, parent: RowKey): Statement {
  return selectCancelled(t, [parent], sql`count(*) as count`);
}

/** Excludes explicitly cancelled jobs, which have a different failure reason. */
function selectCancelled(t: Tables, parents: readonly RowKey[], columns: Statement): Statement {
  return sql`
    with candidates(scope_hash, id) as (${resolveCandidates(t, { of: 'children', keys: parents, limit: Infinity })})
    select ${columns}
    from candidates c cross join ${t.job} j
    where j.scope_hash = c.scope_hash and j.id = c.id
      and case when j.state = 'cancelled' and j.failure_reason = 'cancelled_by_parent' then true else false end
  `;
}
