import type { RecordRow } from './job-patch.ts';
import type { JobKeyRow, RowKey } from './job-row.ts';
import { Raw, sql, type Statement } from './statement.ts';
import type { NumberedJob } from './syntax.ts';
import type { Tables } from './tables.ts';

/** The columns that the statements below and `readExecutors` read. A role may have privileges on only some columns. */
export const readColumns = {
  step: ['scope_hash', 'job_id', 'job_created_at', 'name', 'kind', 'value'],
  attempt: ['scope_hash', 'job_id', 'ordinal', 'state'],
  executor: ['id', 'name', 'host', 'state', 'lease_until', 'started_at', 'metadata'],
} as const;

/**
 * Reads the value of the step `name` of each of these jobs that has it.
 *
 * @param lock see `Run.currentRead`
 */
export function stepValues(t: Tables, jobs: readonly RecordRow[], name: string, lock = new Raw('')) {
  const lookup = sql`
    select s.value from ${t.step} s ${t.syntax.useIndex('primary')}
    where s.scope_hash = k.scope_hash and s.job_id = k.id and s.job_created_at = k.number and s.name = ${name} ${lock}
  `;

  return lookUpEach(t, numberedBy('created_at', jobs), lookup);
}

/** Returns a row for each of these jobs that has a batch. @param lock see `Run.currentRead` */
export function firstBatches(t: Tables, jobs: readonly RecordRow[], lock = new Raw('')) {
  const lookup = sql`
    select s.name from ${t.step} s ${t.syntax.useIndex('primary')}
    where s.scope_hash = k.scope_hash and s.job_id = k.id and s.job_created_at = k.number and s.kind = 'batch'
    limit 1 ${lock}
  `;

  return lookUpEach(t, numberedBy('created_at', jobs), lookup);
}

/** Reads the `failure` of each of these jobs that is a failure job or a cancel job. */
export function storedFailures(t: Tables, keys: readonly RowKey[]) {
  const jobs = keys.map(([scopeHash, id]) => [scopeHash, id, 0] as const);

  return lookUpEach(t, jobs, sql`select j.failure from ${t.job} j where j.scope_hash = k.scope_hash and j.id = k.id`);
}

/** Reads the revision of each of these jobs, but not of a deleted one with the same key. */
export function revisions(t: Tables, jobs: readonly RecordRow[]) {
  const lookup = sql`
    select case when j.created_at = k.number then j.revision end from ${t.job} j
    where j.scope_hash = k.scope_hash and j.id = k.id
  `;

  return lookUpEach(t, numberedBy('created_at', jobs), lookup);
}

/** Returns a row for each of these jobs whose last attempt has ended. */
export function endedLastAttempts(t: Tables, jobs: readonly RecordRow[]) {
  const lookup = sql`
    select nullif(a.state, 'running') from ${t.attempt} a
    where a.scope_hash = k.scope_hash and a.job_id = k.id and a.ordinal = k.number
  `;

  return lookUpEach(t, numberedBy('attempt_count', jobs), lookup);
}

function numberedBy(column: 'created_at' | 'attempt_count', jobs: readonly RecordRow[]): NumberedJob[] {
  return jobs.map(job => [job.scope_hash, job.id, Number(job[column])]);
}

export type FoundValue = JobKeyRow & { readonly value: string };

/**
 * Evaluates `lookup` for each job `k`, and returns the values that aren't null. A union would be planned once per job,
 * and with a join and stale statistics, PostgreSQL would read the whole scope.
 */
function lookUpEach(t: Tables, jobs: readonly NumberedJob[], lookup: Statement) {
  return sql<FoundValue>`
    with k(scope_hash, id, number) as (${t.syntax.numberedJobs?.(jobs) ?? t.syntax.rows(jobs)})
    select scope_hash, id, value from (select k.scope_hash, k.id, (${lookup}) as value from k) found
    where value is not null
  `;
}
