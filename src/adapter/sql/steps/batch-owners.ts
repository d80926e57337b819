import { isBatch } from '../dependencies/is-batch.ts';
import type { DependenciesBy } from '../dependencies/dependencies-by.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The value of `expression` for the job `o` that owns the step `s`; null if that job was deleted. The creation time is
 * not in the `where` clause, where it would offer the planner another index.
 */
export function ofOwner(t: Tables, expression: Statement): Statement {
  return sql`(
    select case when o.created_at = s.job_created_at then ${expression} end
    from ${t.job} o where o.scope_hash = s.scope_hash and o.id = s.job_id
  )`;
}

/**
 * Whether a job of the enclosing query is a member of a batch whose owner `o` meets a condition. Subqueries, because
 * without statistics a join may read all batches for each job.
 */
export function hasOwner(
  t: Tables,
  dependenciesBy: DependenciesBy,
  member: Parameters<DependenciesBy>[2],
  condition: Statement,
): Statement {
  const ofBatch = t.syntax.seekAny(
    's.state',
    [`'open'`, `'done'`],
    hasState => sql`(
      select ${ofOwner(t, condition)} from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
      where ${hasState} and s.batch_id = d.job_id limit 1
    )`,
  );

  return sql`(
    select 1 ${dependenciesBy(t, 'parent_id', member)}
      and ${isBatch('d.job_id')} and ${ofBatch}
    limit 1
  ) is not null`;
}

/** Selects a row if any job has a batch. */
export function anyBatch(t: Tables): Statement {
  return sql`
    select batch_id from ${t.step} ${t.syntax.useIndex('durable_job_step_batch')}
    where batch_id is not null ${t.syntax.indexPrefix(`state in ('open', 'done')`)} order by state, batch_id limit 1
  `;
}
