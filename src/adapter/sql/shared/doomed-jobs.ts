import type { Tables } from '../tables.ts';
import type { Doomed } from '../dialect.ts';
import { isParent } from './is-parent.ts';
import { list, sql, values, type Statement } from '../statement.ts';

/**
 * Selects finished jobs to delete, except parents of awaiting jobs. Selection by state scans `durable_job_finished` in
 * order and stops at the limit.
 */
export function doomedJobs(t: Tables, doomed: Doomed): Statement {
  // The offset keeps this a lookup for each parent: as a join it may read all dependencies or all awaiting jobs.
  const hasNoAwaitingChild = sql`not (${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} and exists (
    select 1
    from ${t.dependency} d
    where d.scope_hash = j.scope_hash and d.parent_id = j.id
      and (select c.state from ${t.job} c where c.scope_hash = d.scope_hash and c.id = d.job_id) = 'awaiting'
    limit 1 offset 0
  ))`;

  switch (doomed.of) {
    case 'state':
      return sql`
        select j.scope_hash, j.id, j.state
        from ${t.job} j
        where j.state = ${doomed.state} and j.finished_at is not null and j.finished_at < ${doomed.before} and ${hasNoAwaitingChild}
        order by j.finished_at
        limit ${doomed.limit}
      `;
    case 'keys':
      // `cross join` and `is true` force key lookups. Without statistics, the plan would start from all jobs in the
      // state.
      return sql`
        select j.scope_hash, j.id, j.state
        from (${values(doomed.keys)}) as wanted
        cross join ${t.job} j
        where j.scope_hash = wanted.column1 and j.id = wanted.column2
          and (j.state in (${list(doomed.states)}) and j.finished_at is not null) is true and ${hasNoAwaitingChild}
          ${doomed.condition ?? sql``}
      `;
  }
}
