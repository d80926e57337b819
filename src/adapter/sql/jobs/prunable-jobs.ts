import { resultGraceMs } from '../../../core/attempts/retention.ts';
import { microsOfMs, type Micros } from '../../../core/basics/time.ts';
import type { Tables } from '../tables.ts';
import type { DependenciesBy, Prunable } from '../dialect.ts';
import { isParent } from '../dependencies/is-parent.ts';
import { list, sql, type Statement } from '../statement.ts';

/**
 * Selects finished jobs to delete, except parents of awaiting jobs. Selection by state scans the index
 * `durable_job_finished` in order and stops at the limit.
 */
export function prunableJobs(t: Tables, prunable: Prunable, dependenciesBy: DependenciesBy): Statement {
  const isNotNeeded = sql`not ${hasChild(t, dependenciesBy, sql`c.state = 'awaiting'`)}`;

  switch (prunable.of) {
    case 'state':
      return sql`
        select j.scope_hash, j.id, j.state
        from ${t.job} j ${t.syntax.useIndex('durable_job_finished')}
        where j.state = ${prunable.state} and j.finished_at is not null and j.finished_at < ${prunable.before} and ${isNotNeeded}
          ${prunable.condition ?? sql``}
        order by j.finished_at
        limit ${prunable.limit}
      `;
    case 'keys':
      // `cross join` and `is true` force key lookups. Without statistics, the plan would start from all jobs in the
      // state.
      return sql`
        select j.scope_hash, j.id, j.state
        from (${t.syntax.rows(prunable.keys)}) as wanted
        cross join ${t.job} j ${t.syntax.useIndex('primary')}
        where j.scope_hash = wanted.column1 and j.id = wanted.column2
          and (j.state in (${list(prunable.states)}) and j.finished_at is not null) is true and ${isNotNeeded}
          ${prunable.condition ?? sql``}
      `;
  }
}

/** An `and` condition on the job `j` that leaves out a result which a child may still read. */
export function unlessResultIsNeeded(t: Tables, dependenciesBy: DependenciesBy, now: Micros): Statement {
  return sql`and (j.result is null or not ${hasChild(t, dependenciesBy, mayReadResults(sql`c`, now))})`;
}

/** Whether the job with this alias is active, or may be retried within `resultGraceMs`. */
export function mayReadResults(job: Statement, now: Micros): Statement {
  const since = now - microsOfMs(resultGraceMs);
  return sql`(${job}.finished_at is null or (${job}.state <> 'succeeded' and ${job}.finished_at >= ${since}))`;
}

/** Whether a child `c` of the job `j` meets a condition. */
function hasChild(t: Tables, dependenciesBy: DependenciesBy, condition: Statement): Statement {
  // `offset 0` keeps this a lookup for each parent: as a join it may read all dependencies or all awaiting jobs.
  return sql`(${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} and exists (
    select 1 ${dependenciesBy(t, 'parent_id', { scopeHash: 'j.scope_hash', id: 'j.id' })}
      and (select ${condition} from ${t.job} c where c.scope_hash = d.scope_hash and c.id = d.job_id)
    limit 1 offset 0
  ))`;
}
