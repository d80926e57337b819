import {
  attemptSnapshotColumns,
  insertedColumns,
  insertedNames,
  insertedValues,
  jobColumns,
  jobKeyColumns,
  snapshotColumns,
  type JobKeyRow,
  type NewJobRow,
  type RowKey,
  type SnapshotRow,
} from './job-row.ts';
import {
  prepared,
  preparedOnce,
  Raw,
  sql,
  type Command,
  type NoColumns,
  type Statement,
  type Value,
} from './statement.ts';
import { joined, unionAll } from './syntax.ts';
import { columnsOf, type Flag, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/**
 * Inserts one job, unless its primary key or unique key is taken. It binds plain values instead of the JSON parameter
 * of `insertJobs`, which halves PostgreSQL's planning time.
 */
export function insertJob(t: Tables, row: NewJobRow): Statement<JobKeyRow> {
  const hasKey = row.unique_hash !== null;

  return preparedOnce(t, hasKey ? 'insertJob with key' : 'insertJob', row, job => sql`
    insert into ${t.job} (${insertedColumns})
    select ${joined(insertedNames.map(name => job[name]), ', ')}
    where not exists (select 1 from ${t.job} j where j.scope_hash = ${job.scope_hash} and j.id = ${job.id})
      ${hasKey ? sql`and not exists (select 1 from ${t.job} j where j.unique_hash = ${job.unique_hash})` : sql``}
    on conflict do nothing
    returning ${jobKeyColumns}
  `); // prettier-ignore
}

/** Batches up to this size are prepared, as one statement per size. */
const maxPreparedRows = 10;

/** The SQL of those statements by size, so that a `submit()` neither builds nor hashes it. */
const preparedInserts = new WeakMap<Tables, Readonly<Record<number, string>>>();

/**
 * Inserts jobs whose ids are expected to be new. Omitting the `not exists` checks for taken keys that `insertJobs`
 * makes more than halves the planning work, and `on conflict` still skips a job that exists already. Only for the
 * library's own transactions, which are READ COMMITTED: under REPEATABLE READ, `on conflict` can raise a serialization
 * error. If a job exists, others may be skipped too.
 */
export function insertNewJobs(t: Tables, rows: readonly NewJobRow[]): Command<JobKeyRow> {
  const known = preparedInserts.get(t)?.[rows.length];
  if (known !== undefined) {
    return { sql: known, params: ([] as Value[]).concat(...rows.map(insertedValues)), isPrepared: true };
  }

  const insert = t.syntax.insertNew({
    table: t.job,
    columns: insertedNames,
    rows: rows.map(insertedValues),
    returning: ['scope_hash', 'id'],
    maySkipOthers: true,
  });
  if (typeof insert === 'function' || rows.length > maxPreparedRows) {
    return insert;
  }

  preparedInserts.set(t, { ...preparedInserts.get(t), [rows.length]: insert.sql });
  return prepared(insert);
}

interface FailureJobRow {
  readonly row: NewJobRow;
  /** The primary key of the job that failed. */
  readonly original: JobKeyRow;
  /** The JSON of the `failure` column. */
  readonly failure: string;
}

/** The columns that come from the original `j`. Copying them in SQL keeps large payloads out of the process. */
const copied: Partial<Record<keyof NewJobRow, Raw>> = {
  payload: new Raw('coalesce(j.payload_override, j.payload)'),
  metadata: new Raw('j.metadata'),
  subject: new Raw('j.subject'),
  trace_parent: new Raw('j.trace_parent'),
  trace_state: new Raw('j.trace_state'),
};

const types = new Map(Object.values(jobColumns).map(({ name, type }) => [name, type]));

/**
 * Inserts failure jobs (`onFailure`). Each has its own branch of a union, which is a primary key lookup whatever the
 * planner's statistics. Without the casts, PostgreSQL would take a null in a union for text.
 */
export function insertFailureJobs(t: Tables, jobs: readonly FailureJobRow[]): Statement {
  const selects = jobs.map(({ row, original, failure }) => {
    const columns = insertedNames.map(name => sql`${copied[name] ?? t.syntax.cast(row[name], types.get(name)!)}`);

    return sql`
      select ${joined(columns, ', ')}, ${t.syntax.cast(failure, 'text')}
      from ${t.job} j where j.scope_hash = ${original.scope_hash} and j.id = ${original.id}
    `;
  });

  return sql`insert into ${t.job} (${insertedColumns}, failure) ${joined(selects, ' union all ')}`;
}

export function readJob(t: Tables, scopeHash: string, id: string): Statement<SnapshotRow> {
  return sql`select ${snapshotColumns()} from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`;
}

export type StoredJobRow = SnapshotRow & TableRow<'job', 'scope_hash' | 'payload'>;

export type HolderRow = SnapshotRow & TableRow<'job', 'unique_hash'> & { readonly may_be_outdated?: Flag };

/** Reads jobs by primary key, or those that hold the unique keys of new jobs. `lock` is a `Run.currentRead`. */
export interface ReadStored<More = NoColumns> {
  byKey(t: Tables, keys: readonly RowKey[], lock?: Raw): Statement<StoredJobRow & More>;
  holdersOf(t: Tables, rows: readonly NewJobRow[], extraColumn?: Statement, lock?: Raw): Statement<HolderRow & More>;
}

export const readStored: ReadStored = { byKey: readByIdentity, holdersOf: readByUniqueHash };

/** Reads jobs by primary key, including the payload, for comparison with a repeated submission. */
function readByIdentity(t: Tables, keys: ReadonlyArray<readonly [scopeHash: string, id: string]>) {
  return sql`
    with wanted(scope_hash, id) as (${t.syntax.rows(keys)})
    select ${columnsOf('job', ['scope_hash', 'payload'], 'j')}, ${snapshotColumns('j')}
    from wanted join ${t.job} j on j.scope_hash = wanted.scope_hash and j.id = wanted.id
  `;
}

/**
 * Reads jobs of one scope; the columns are the fields of a `StoredResult`. Each id has its own lookup: for a list,
 * PostgreSQL scans the whole scope if its statistics show an empty table.
 */
export function readResults(t: Tables, scopeHash: string, ids: readonly string[]) {
  const columns = columnsOf('job', ['id', 'name', 'version', 'state', 'result']);

  return unionAll(ids.map(id => sql`select ${columns} from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`));
}

/** Reads the unfinished jobs that hold these unique keys. */
function readByUniqueHash(t: Tables, rows: readonly NewJobRow[], extraColumn?: Statement) {
  return sql`
    with wanted(unique_hash) as (${t.syntax.rows(rows.map(row => [row.unique_hash]))})
    select ${columnsOf('job', ['unique_hash'], 'j')}, ${snapshotColumns('j')}${extraColumn ? sql`, ${extraColumn}` : sql``}
    from wanted join ${t.job} j on j.unique_hash = wanted.unique_hash
  `;
}

/**
 * All attempts of a job, oldest first. The last one may have no row, because of the job's retention option `keep` or
 * because version 0.2.0 of this library started it; it is then derived from the job's row. Skips rows left by an
 * earlier job with the same key that was deleted manually.
 */
export function readAttempts(t: Tables, scopeHash: string, id: string) {
  return sql`
    with job as (
      select state, keep, attempt_count, attempt_token, executor_id, progress, progress_message, started_at, finished_at
      from ${t.job} where scope_hash = ${scopeHash} and id = ${id}
    ),
    attempts as (
      select ${attemptSnapshotColumns} from ${t.attempt} a
      where scope_hash = ${scopeHash} and job_id = ${id} and not exists (
        select 1 from job j where a.ordinal > j.attempt_count or (a.ordinal = j.attempt_count and a.token <> j.attempt_token)
      )
    )
    select ${attemptSnapshotColumns} from attempts
    union all
    select attempt_count, executor_id, state, progress, progress_message, null, null, null, started_at, finished_at
    from job
    where (state = 'running' or (state = 'succeeded' and keep = 'job')) and started_at is not null
      and attempt_count not in (select ordinal from attempts)
    order by ordinal
  `;
}

/**
 * All jobs, each with its payload or the one that an operator replaced it with. Only
 * `staged()` of `mikro-orm-jobs/testing` runs this, so no index supports it.
 */
export function stagedJobs(t: Tables) {
  return sql<SnapshotRow & { payload: string }>`
    select ${snapshotColumns()}, coalesce(payload_override, payload) as payload
    from ${t.job}
    order by created_at, scope_hash, id
  `;
}

/** Deletes jobs that this transaction has just inserted, so no other transaction has seen them. */
export function deleteJobs(t: Tables, keys: ReadonlyArray<readonly [scopeHash: string, id: string]>): Command {
  return t.syntax.delete({ table: t.job, key: ['scope_hash', 'id'], chosen: t.syntax.rows(keys) });
}
