import type { Prunable } from '../dialect.ts';
import type { RowKey } from '../job-row.ts';
import { prunableJobs } from '../retention.ts';
import { oneOf } from '../conditions.ts';
import { Raw, sql, type Row, type Run, type Statement, type Value } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKeyPrefix, isOneOfJobs, jobKeysOf } from './by-key.ts';
import { dependenciesBy } from './dependencies.ts';
import { jsonTable } from './json-table.ts';
import { deleteByKey } from './mysql-syntax.ts';

/**
 * See `SqlDialect.deleteFinished`. It locks the jobs by key and checks them again, so it never deletes a job that is
 * being retried. Dependencies on a job that didn't succeed remain, so that its children count it as cancelled. Call it
 * in a transaction.
 */
export async function deleteFinishedJobs(run: Run, t: Tables, prunable: Prunable): Promise<Row[]> {
  const found = await run(prunableJobs(t, prunable, dependenciesBy));
  const isStillFinished =
    prunable.of === 'state'
      ? sql`and j.state = ${prunable.state} and j.finished_at < ${prunable.before}`
      : oneOf(sql`j.state`, prunable.states);
  const lock = sql`
    select j.scope_hash, j.id, j.state, j.limit_key, j.created_at from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(jobKeysOf(found))} ${isStillFinished} ${prunable.condition ?? sql``}
    for update skip locked
  `;
  const jobs = found.length === 0 ? found : await run(lock);
  if (jobs.length === 0) {
    return jobs;
  }

  const succeeded = jobKeysOf(jobs.filter(({ state }) => state === 'succeeded'));
  if (!prunable.ignoresSteps) {
    await deleteSteps(run, t, jobs);
  }
  await run(deleteByKey(t.job, isOneOfJobs(jobKeysOf(jobs))));
  await run(deleteByPrefix(t.attempt, ['scope_hash', 'job_id'], jobKeysOf(jobs)));
  await deleteDependencies(run, t, jobKeysOf(jobs), succeeded);

  return jobs;
}

/** Deletes the steps of these jobs, and the member lists of their batches. Call it in a transaction. */
export async function deleteSteps(run: Run, t: Tables, jobs: readonly Row[]): Promise<void> {
  const keys = jobs.map(job => [job.scope_hash, job.id, Number(job.created_at)] as Value[]);
  const columns = ['scope_hash', 'job_id', 'job_created_at'];
  const steps = await run(
    sql`select distinct scope_hash, batch_id as id from ${t.step} ${byPrimaryKey} where ${hasKeyPrefix(columns, 'name', keys)}`,
  );

  if (steps.length > 0) {
    const batches = jobKeysOf(steps.filter(({ id }) => id !== null));
    if (batches.length > 0) await run(deleteByPrefix(t.dependency, ['scope_hash', 'job_id'], batches));
    await run(deleteByPrefix(t.step, columns, keys));
  }
}

/** A join, because given a list of key prefixes and stale statistics, MySQL would read and lock the whole scope. */
function deleteByPrefix(table: Raw, columns: readonly string[], keys: ReadonlyArray<readonly Value[]>): Statement {
  const hasPrefix = new Raw(columns.map(column => `a.${column} = o.${column}`).join(' and '));

  return sql`delete a from ${jsonTable(columns, keys)} as o straight_join ${table} a ${byPrimaryKey} on ${hasPrefix}`;
}

/** Reads first, because a `delete` of a range waits for the lock of the row after it, and may lock the gap. */
export function deleteDependencies(
  run: Run,
  t: Tables,
  children: readonly RowKey[],
  parents: readonly RowKey[] = [],
): Promise<Row[]> {
  const edges = sql`select scope_hash, job_id, parent_id from ${t.dependency}`;
  // With an `or`, the server may scan the table.
  const chosen = sql`
    ${edges} ${byPrimaryKey} where ${hasKeyPrefix(['scope_hash', 'job_id'], 'parent_id', children)}
    union all ${edges} force index (durable_job_dependency_resolve) where ${hasKeyPrefix(['scope_hash', 'parent_id'], 'job_id', parents)}
  `;

  return run(t.syntax.delete({ table: t.dependency, key: ['scope_hash', 'job_id', 'parent_id'], chosen }));
}
