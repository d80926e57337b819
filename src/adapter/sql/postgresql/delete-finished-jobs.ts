import type { Tables } from '../tables.ts';
import type { Prunable } from '../dialect.ts';
import { dependenciesBy, fromDependencies } from './dependencies-by.ts';
import { stepDeletion } from './delete-steps.ts';
import { hasKey } from './key-joins.ts';
import { prunableJobs } from '../retention.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Deletes finished jobs with their attempts, steps and dependencies on parents. The conditions are rechecked under the
 * row lock and locked jobs are skipped, so it never deletes a job that is being retried and never waits. Dependencies
 * on a succeeded job are deleted too; those on other jobs remain, so that the children see a missing parent, which
 * counts as cancelled.
 *
 * Rows are looked up for each job, because joins are quadratic if the statistics show an empty table. Row ids suffice
 * for dependencies, which are never updated. The null limit limits nothing, but divides the estimated cost by ten, which
 * keeps a batch of 1,000 jobs from being JIT-compiled.
 */
export function deleteFinishedJobs(t: Tables, prunable: Prunable): Statement {
  const job = { scopeHash: 'x.scope_hash', id: 'x.id' };

  return sql`
    with prunable as materialized (
      select * from (${prunableJobs(t, prunable, fromDependencies)} for update of j skip locked) p
      limit (select null::int)
    ),
    dependencies as (
      delete from ${t.dependency} where ctid = any(array(
        select d.ctid from prunable x cross join lateral (${dependenciesBy(t, 'job_id', job, sql`d.ctid`)}) d
        union all
        select d.ctid from prunable x cross join lateral (${dependenciesBy(t, 'parent_id', job, sql`d.ctid`)}) d
        where x.state = 'succeeded'
      ))
    ),
    ${prunable.ignoresSteps ? sql`` : sql`${stepDeletion(t)},`}
    attempts as (
      delete from ${t.attempt} a using prunable x where ${hasKey('a', 'x', 'job_id')}
    )
    delete from ${t.job} j using prunable x
    where ${hasKey('j', 'x')}
    returning j.scope_hash, j.id, j.state, j.limit_key
  `;
}
