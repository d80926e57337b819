import type { Tables } from '../tables.ts';
import type { Prunable } from '../dialect.ts';
import { prunableJobs } from '../jobs/prunable-jobs.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * Deletes finished jobs with their attempts and their dependencies on parents. The conditions are rechecked under the
 * row lock and locked jobs are skipped, so it never deletes a job that is being retried and never waits. Dependencies
 * on a succeeded job are deleted too; those on other jobs remain, so that the children see a missing parent, which
 * counts as cancelled.
 */
export function deleteFinishedJobs(t: Tables, prunable: Prunable): Statement {
  return sql`
    with prunable as materialized (
      ${prunableJobs(t, prunable)}
      for update of j skip locked
    ),
    waits as materialized (
      select d.scope_hash, d.job_id, d.parent_id
      from prunable x join ${t.dependency} d on d.scope_hash = x.scope_hash and d.job_id = x.id
      union
      select d.scope_hash, d.job_id, d.parent_id
      from prunable x join ${t.dependency} d on d.scope_hash = x.scope_hash and d.parent_id = x.id
      where x.state = 'succeeded'
    ),
    dependencies as (
      delete from ${t.dependency} d using waits w
      where d.scope_hash = w.scope_hash and d.job_id = w.job_id and d.parent_id = w.parent_id
    ),
    attempts as (
      delete from ${t.attempt} a using prunable x where a.scope_hash = x.scope_hash and a.job_id = x.id
    )
    delete from ${t.job} j using prunable x
    where j.scope_hash = x.scope_hash and j.id = x.id
    returning j.scope_hash, j.id, j.state
  `;
}
