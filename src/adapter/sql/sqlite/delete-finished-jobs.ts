import type { Tables } from '../tables.ts';
import type { JobStateRow, Prunable } from '../dialect.ts';
import { dependenciesBy } from './dependencies-by.ts';
import { prunableJobs } from '../retention.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import { jsonRows } from './json-rows.ts';
import { columnOf } from './patch-jobs.ts';

/**
 * Step 1 of deleting finished jobs: deletes the job rows. It takes the write lock, so none of them can be retried in
 * the meantime. Starts with a CTE because MikroORM 6 returns no rows for a statement that starts with `delete`.
 */
export function deleteFinishedJobs(t: Tables, prunable: Prunable): Statement {
  const [scopeHash, id] = [new Raw(columnOf(t.job, 'scope_hash')), new Raw(columnOf(t.job, 'id'))];
  const hasSteps = sql`exists (select 1 from ${t.step} s where s.scope_hash = ${scopeHash} and s.job_id = ${id})`;

  return sql`
    with prunable as (${prunableJobs(t, prunable, dependenciesBy)})
    delete from ${t.job}
    where (scope_hash, id) in (select scope_hash, id from prunable)
    returning scope_hash, id, state, limit_key ${prunable.ignoresSteps ? sql`` : sql`, created_at, ${hasSteps} as has_steps`}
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
