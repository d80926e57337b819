import type { Tables } from '../tables.ts';
import type { Prunable, JobStateRow } from '../dialect.ts';
import { dependenciesBy } from './dependencies-by.ts';
import { prunableJobs } from '../jobs/prunable-jobs.ts';
import { sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';

/**
 * Step 1 of deleting finished jobs: deletes the job rows. It takes the write lock, so none of them can be retried in
 * the meantime. Starts with a CTE because MikroORM 6 returns no rows for a statement that starts with `delete`.
 */
export function deleteFinishedJobs(t: Tables, prunable: Prunable): Statement {
  return sql`
    with prunable as (${prunableJobs(t, prunable, dependenciesBy)})
    delete from ${t.job}
    where (scope_hash, id) in (select scope_hash, id from prunable)
    returning scope_hash, id, state, limit_key
  `;
}

/** Step 2: their attempts. */
export function deleteAttemptsOf(t: Tables, jobs: readonly JobStateRow[]): Statement {
  return sql`delete from ${t.attempt} where (scope_hash, job_id) in (${keysOf(jobs)})`;
}

/** Step 3: their dependencies on parents. */
export function deleteDependenciesOf(t: Tables, jobs: readonly JobStateRow[]): Statement {
  return sql`delete from ${t.dependency} where (scope_hash, job_id) in (${keysOf(jobs)})`;
}

/**
 * Step 4: the dependencies on succeeded jobs. Those on other jobs remain, so the children see a missing parent, which
 * counts as cancelled.
 */
export function deleteDependenciesOn(t: Tables, jobs: readonly JobStateRow[]): Statement {
  return sql`delete from ${t.dependency} where (scope_hash, parent_id) in (${keysOf(jobs)})`;
}

function keysOf(jobs: readonly JobStateRow[]): Statement {
  return sql`select scope_hash, id from ${jsonRows(jobs, ['scope_hash', 'id'])}`;
}
