import type { Tables } from '../tables.ts';
import { snapshotColumns, type NewJobRow } from '../job-columns.ts';
import { Raw, sql, type Statement } from '../statement.ts';

export function readJob(t: Tables, scopeHash: string, id: string): Statement {
  return sql`select ${snapshotColumns()} from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`;
}

export type WantedJobs =
  | { readonly keys: ReadonlyArray<readonly [scopeHash: string, id: string]> }
  | { readonly holdersOf: readonly NewJobRow[] };

/** Reads jobs by primary key, or those that hold the unique keys of new jobs. `lock` is a `Run.currentRead`. */
export type ReadStored = (t: Tables, wanted: WantedJobs, lock?: Raw) => Statement;

export const readStored: ReadStored = (t, wanted) =>
  'keys' in wanted ? readByIdentity(t, wanted.keys) : readByUniqueHash(t, wanted.holdersOf);

/** Reads jobs by primary key, including the payload, for comparison with a repeated submission. */
function readByIdentity(t: Tables, keys: ReadonlyArray<readonly [scopeHash: string, id: string]>): Statement {
  return sql`
    with wanted(scope_hash, id) as (${t.syntax.rows(keys)})
    select j.scope_hash, j.payload, ${snapshotColumns('j')}
    from wanted join ${t.job} j on j.scope_hash = wanted.scope_hash and j.id = wanted.id
  `;
}

/**
 * Reads jobs of one scope; the columns are the fields of a `StoredResult`. Each id has its own lookup: for a list,
 * PostgreSQL scans the whole scope if its statistics show an empty table.
 */
export function readResults(t: Tables, scopeHash: string, ids: readonly string[]): Statement {
  return ids
    .map(
      id => sql`select id, name, version, state, result from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`,
    )
    .reduce((lookups, next) => sql`${lookups} union all ${next}`);
}

/** Reads the unfinished jobs that hold these unique keys. */
function readByUniqueHash(t: Tables, rows: readonly NewJobRow[]): Statement {
  return sql`
    with wanted(unique_hash) as (${t.syntax.rows(rows.map(row => [row.unique_hash]))})
    select j.unique_hash, ${snapshotColumns('j')}
    from wanted join ${t.job} j on j.unique_hash = wanted.unique_hash
  `;
}

const attemptColumns = new Raw(
  'ordinal, executor_id, state, progress, progress_message, failure_reason, error, result_ref, started_at, ended_at',
);

/**
 * All attempts of a job, oldest first. The last one may have no row, because of the job's retention option `keep` or
 * because version 0.2.0 of this library started it; it is then derived from the job's row. Skips rows left by an
 * earlier job with the same key that was deleted manually.
 */
export function readAttempts(t: Tables, scopeHash: string, id: string): Statement {
  return sql`
    with job as (
      select state, keep, attempt_count, attempt_token, executor_id, progress, progress_message, started_at, finished_at
      from ${t.job} where scope_hash = ${scopeHash} and id = ${id}
    ),
    attempts as (
      select ${attemptColumns} from ${t.attempt} a
      where scope_hash = ${scopeHash} and job_id = ${id} and not exists (
        select 1 from job j where a.ordinal > j.attempt_count or (a.ordinal = j.attempt_count and a.token <> j.attempt_token)
      )
    )
    select ${attemptColumns} from attempts
    union all
    select attempt_count, executor_id, state, progress, progress_message, null, null, null, started_at, finished_at
    from job
    where (state = 'running' or (state = 'succeeded' and keep = 'job')) and started_at is not null
      and attempt_count not in (select ordinal from attempts)
    order by ordinal
  `;
}
