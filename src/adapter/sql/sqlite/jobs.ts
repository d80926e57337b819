import { awaitingOfKeys, mergedColumns, type MergeStatements } from '../dedupe.ts';
import { asIsParent, isParent } from '../dependencies.ts';
import type { JobsRead, JobStateRow, Prunable, RecurringAdvance, WrittenRow } from '../dialect.ts';
import { deleteAttempts, upsertAttempts, type PatchBatch, type RecordRow } from '../job-patch.ts';
import {
  insertedColumns,
  insertedNames,
  jobKeyColumns,
  type JobKeyRow,
  type NewJobRow,
  type RowKey,
} from '../job-row.ts';
import { hasPlannedSchedule, lastFired, recurringColumns, type RecurringRow } from '../recurring.ts';
import { prunableJobs } from '../retention.ts';
import { prepared, Raw, sql, type Run, type Selected, type Statement, type Columns } from '../statement.ts';
import type { StepOwner } from '../steps.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { dependenciesBy } from './dependencies.ts';
import { jsonRows } from './json-rows.ts';

/** Inserts a batch, skipping jobs whose primary key or unique key is taken. */
export function insertJobs(t: Tables, rows: readonly NewJobRow[]): Statement<JobKeyRow> {
  return prepared(sql`
    insert into ${t.job} (${insertedColumns})
    select ${insertedColumns}
    from ${jsonRows(rows, insertedNames)} as x
    where not exists (select 1 from ${t.job} j where j.scope_hash = x.scope_hash and j.id = x.id)
      and not exists (select 1 from ${t.job} j where j.unique_hash = x.unique_hash)
    on conflict do nothing
    returning ${jobKeyColumns}
  `);
}

/**
 * Takes the write lock first, with an update that matches no row: a transaction that reads first fails at its first
 * write if another process has written since. `cross join` fixes the join order.
 */
export async function readJobs(run: Run, t: Tables, { keys, columns, isFrequent }: JobsRead): Promise<RecordRow[]> {
  await run(prepared(sql`update ${t.job} set revision = revision where rowid = 0`));

  const wanted = keys.map(([hash, id]) => ({ k_hash: hash, k_id: id }));
  const read = sql<RecordRow>`
    select ${columns}
    from ${jsonRows(wanted, ['k_hash', 'k_id'])} as k cross join ${t.job} j
    where j.scope_hash = k.k_hash and j.id = k.k_id
  `;
  return run(isFrequent ? prepared(read) : read);
}

const writtenColumns = columnsOf('job', ['scope_hash', 'id', 'dedupe_hash', 'limit_key']);

/** Runs in the transaction of `readJobs`, whose write lock keeps the jobs unchanged. */
export async function writeJobs(run: Run, t: Tables, batch: PatchBatch, isFrequent: boolean): Promise<WrittenRow[]> {
  const send: Run = statement => run(isFrequent ? prepared(statement) : statement);
  const attempts = () => jsonRows(batch.rows, ['o_hash', 'o_id', ...Object.keys(batch.attemptTypes)]);
  if (batch.upsertsAttempts) {
    await send(upsertAttempts(t, attempts()));
  }
  if (batch.deletesAttempts) {
    await send(deleteAttempts(t, attempts()));
  }

  const key = { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') };
  return await send(sql`
    update ${t.job}
    set ${batch.assignments}
    from ${jsonRows(batch.rows, Object.keys(batch.jobTypes))} as o
    where scope_hash = o.o_hash and id = o.o_id
    returning ${writtenColumns}, ${isParent(t, key)} ${asIsParent}
  `);
}

/** Qualifies a column for `returning`, where SQLite accepts the table name only without its schema. */
export function columnOf(table: Raw, column: string): string {
  return `${table.sql.split('.').at(-1)}.${column}`;
}

export const sqliteMerge: MergeStatements = {
  // An update that matches no row takes the write lock, which covers every key and job.
  exclusively: async (run, { tables }, work) => {
    await run(prepared(sql`update ${tables.job} set revision = revision where rowid = 0`));
    return work(run);
  },

  lockAwaiting: (t, hashes) => sql`select ${mergedColumns} ${awaitingOfKeys(t, hashes)}`,

  // MikroORM 6 returns no rows for a statement that starts with `delete`.
  deleteUnchanged: (t, jobs) => sql`
    with unchanged(row_id) as (
      select j.rowid from ${jsonRows(jobs, ['scope_hash', 'id', 'revision'])} as seen cross join ${t.job} j
      where j.scope_hash = seen.scope_hash and j.id = seen.id and j.revision = seen.revision
    )
    delete from ${t.job} where rowid in (select row_id from unchanged)
    returning ${jobKeyColumns}, ${isParent(t, { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') })} ${asIsParent}
  `,
};

/** Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. */
export function advanceRecurring(t: Tables, advances: readonly RecurringAdvance[]): Statement<RecurringRow> {
  return sql`
    update ${t.recurring}
    set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    from (
      select m.scope_hash as advanced_scope_hash, m.id as advanced_id, m.expected, m.planned_cron, m.planned_zone,
        m.new_next, m.new_last
      from ${jsonRows(advances, ['scope_hash', 'id', 'expected', 'planned_cron', 'planned_zone', 'new_next', 'new_last'])} as m
    ) as advanced
    where scope_hash = advanced.advanced_scope_hash and id = advanced.advanced_id and next_fire_at = advanced.expected and not paused
      and ${hasPlannedSchedule('advanced')}
    returning ${recurringColumns}
  `;
}

/** The update takes the write lock. */
export function lockFreeRecurring(t: Tables, keys: readonly RowKey[]): Statement<RecurringRow> {
  return sql`
    update ${t.recurring} set updated_at = updated_at
    where (scope_hash, id) in (select column1, column2 from (${t.syntax.rows(keys)}))
    returning ${recurringColumns}
  `;
}

/**
 * Step 1 of deleting finished jobs: deletes the job rows. It takes the write lock, so none of them can be retried in
 * the meantime. Starts with a CTE because MikroORM 6 returns no rows for a statement that starts with `delete`.
 */
export function deleteFinishedJobs(t: Tables, prunable: Prunable) {
  const [scopeHash, id] = [new Raw(columnOf(t.job, 'scope_hash')), new Raw(columnOf(t.job, 'id'))];
  const columns = columnsOf('job', ['scope_hash', 'id', 'state', 'limit_key', 'finished_at']);
  const hasSteps = sql`exists (select 1 from ${t.step} s where s.scope_hash = ${scopeHash} and s.job_id = ${id})`;

  return sql<Selected<typeof columns> & ({ has_steps?: 0 } | { has_steps: 1; created_at: number })>`
    with prunable as (${prunableJobs(t, prunable, dependenciesBy)})
    delete from ${t.job}
    where (scope_hash, id) in (select scope_hash, id from prunable)
    returning ${columns} ${prunable.ignoresSteps ? sql`` : sql`, ${columnsOf('job', ['created_at'])}, ${hasSteps} as has_steps`}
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

/** Deletes the steps of deleted jobs, and the member lists of their batches. Call it in a transaction. */
export async function deleteSteps(run: Run, t: Tables, jobs: readonly StepOwner[]): Promise<void> {
  if (jobs.length === 0) {
    return;
  }

  const steps = sql`
    from ${jsonRows(jobs, ['scope_hash', 'id', 'created_at'])} as x cross join ${t.step} s
    where s.scope_hash = x.scope_hash and s.job_id = x.id and s.job_created_at = x.created_at
  `;
  await run(sql`delete from ${t.dependency} where (scope_hash, job_id) in (select s.scope_hash, s.batch_id ${steps})`);
  await run(sql`delete from ${t.step} where rowid in (select s.rowid ${steps})`);
}

export function lookUpJobs<R>(t: Tables, keys: readonly RowKey[], columns: Columns<R>): Statement<R> {
  return sql`
    select ${columns} from json_each(${JSON.stringify(keys)}) as k cross join ${t.job} j
    where j.scope_hash = json_extract(k.value, '$[0]') and j.id = json_extract(k.value, '$[1]')
  `;
}
