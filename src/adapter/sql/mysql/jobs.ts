import { slicesOf } from '../../../core/basics/slices.ts';
import { compareTexts } from '../../../core/basics/text.ts';
import { oneOf } from '../conditions.ts';
import { awaitingOfKeys, isAwaitingKey, mergedColumns, type MergedJobRow, type MergeStatements } from '../dedupe.ts';
import { asIsParent, isParent } from '../dependencies.ts';
import type { DeletedRow, JobsRead, Prunable, RecurringAdvance, WrittenRow } from '../dialect.ts';
import { upsertAttempts, type PatchBatch, type RecordRow } from '../job-patch.ts';
import {
  insertedColumns,
  insertedValues,
  jobKeyColumns,
  jobKeysOf,
  rowKey,
  snapshotColumns,
  type JobKeyRow,
  type NewJobRow,
  type RowKey,
} from '../job-row.ts';
import { insertNewJobs, type ReadStored } from '../jobs.ts';
import { lastFired, recurringColumns, type RecurringRow } from '../recurring.ts';
import { prunableJobs } from '../retention.ts';
import {
  Columns,
  Raw,
  runnerOf,
  sql,
  values,
  type NoColumns,
  type Run,
  type Selected,
  type Statement,
  type Value,
} from '../statement.ts';
import type { StepOwner } from '../steps.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import {
  byPrimaryKey,
  hasKey,
  hasKeyOf,
  hasKeyPrefix,
  isOneOfJobs,
  jsonRecords,
  jsonTable,
  lockWithin,
  slicesBySize,
} from './fragments.ts';
import { dependenciesBy } from './dependencies.ts';
import { deleteByKey } from './mysql-syntax.ts';

/** See `SqlDialect.insertJobs`. A skipped job's duplicate stays locked until the transaction ends. */
export async function insertJobs(run: Run, t: Tables, rows: readonly NewJobRow[], mayExist = true) {
  const insertAll = async (within: Run) => {
    const inserted: Array<readonly JobKeyRow[]> = [];
    for (const slice of slicesBySize(rows)) {
      // A failed insert keeps a shared lock, and two transactions that then insert again would deadlock.
      const isInserted = !mayExist && (await within(insertNewJobs(t, slice))).length > 0;
      inserted.push(isInserted ? slice : await insertMissing(within, t, slice));
    }
    return inserted.flat();
  };

  return await run(rows.length === 1 ? insertNewJobs(t, rows) : insertAll);
}

/** Tells the inserted rows from duplicates by a revision that no committed job has, and then corrects it. */
async function insertMissing(run: Run, t: Tables, rows: readonly NewJobRow[]): Promise<JobKeyRow[]> {
  await run(sql`
    insert into ${t.job} (${insertedColumns}) ${values(rows.map(row => insertedValues({ ...row, revision: -1 })))}
    on duplicate key update revision = revision
  `);
  const inserted = await run(sql`
    select ${jobKeyColumns} from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(jobKeysOf(rows))} and revision = -1
  `);
  if (inserted.length > 0) {
    await run(sql`update ${t.job} j ${byPrimaryKey} set revision = 1 where ${isOneOfJobs(jobKeysOf(inserted))}`);
  }

  return inserted;
}

const storedColumns = columnsOf('job', ['scope_hash', 'unique_hash'], 'j').and(snapshotColumns('j'));

export const readStored: ReadStored<Selected<typeof storedColumns>> = {
  byKey: (t, keys, lock) =>
    sql`select ${storedColumns}, ${columnsOf('job', ['payload'], 'j')} ${fromIndex(t, 'primary', ['j.scope_hash', 'j.id'], keys, lock)}`,

  // Only a lookup by a whole unique key locks no gap.
  holdersOf: (t, rows, _, lock) => {
    const keys = rows
      .filter(row => row.unique_key !== null)
      .map(row => [row.unique_key, row.scope_hash, row.unique_hash]);
    const hashes = rows.filter(row => row.unique_key === null).map(row => [row.dedupe_hash, row.unique_hash]);
    return sql`
      (select ${storedColumns} ${fromIndex(t, 'durable_job_unique_key', ['j.unique_key', 'j.scope_hash', 'j.unique_hash'], keys, lock)})
    union all
      (select ${storedColumns} ${fromIndex(t, 'durable_job_unique_dedupe', ['j.dedupe_hash', 'j.unique_hash'], hashes, lock)})
    `;
  },
};

function fromIndex(t: Tables, index: string, key: string[], keys: ReadonlyArray<readonly Value[]>, lock?: Raw) {
  return sql`from ${t.job} j ${t.syntax.useIndex(index)} where ${hasKey(key, keys)} ${lock ?? sql``}`;
}

/**
 * What `writeJobs` compares. The creation time tells a job from a deleted one with the same key, and the state reveals
 * a manual update that left `revision` alone.
 */
const rowVersion = new Columns<{ row_version: string }>(
  `concat(j.revision, ' ', j.created_at, ' ', j.state) as row_version`,
);

/** Reads jobs by key. Rows are locked in the order of the primary key. */
export function readJobs(run: Run, t: Tables, { keys, columns, lock }: JobsRead): Promise<RecordRow[]> {
  const read = sql<RecordRow>`select ${columns}, ${rowVersion} from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(keys)}`;
  switch (lock) {
    case 'none':
      return run(read);
    case 'briefly':
      return lockWithin(run, 500, sql<RecordRow>`${read} for update`);
    case 'wait':
      return run(sql<RecordRow>`${read} for update`);
  }
}

const writtenColumns = columnsOf('job', ['scope_hash', 'id', 'dedupe_hash', 'limit_key'], 'j');

/**
 * A compare-and-set of jobs and their attempts that never waits for a job's lock. Call it in a transaction.
 *
 * `is_parent` is reliable although it is read from the statement's snapshot: committing a child raises the revision of
 * its running parents (`touchParents`), so this either skips the job, or that waits and sees the new state. An
 * older snapshot may lack children, so every job then counts as a parent.
 */
export async function writeJobs(run: Run, t: Tables, batch: PatchBatch): Promise<WrittenRow[]> {
  const byKey = new Map(batch.rows.map(row => [`${row.o_hash}/${row.o_id}`, row]));
  const locked = await run(sql`
    select ${writtenColumns}, ${rowVersion},
      ${run.currentRead ? true : isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} ${asIsParent}
    from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(batch.rows.map(row => [row.o_hash, row.o_id]))}
    for update skip locked
  `);
  const unchanged = locked.filter(job => job.row_version === byKey.get(rowKey(job))!.o_version);
  if (unchanged.length === 0) {
    return [];
  }

  const rows = unchanged.map((job: JobKeyRow) => byKey.get(rowKey(job))!);
  for (const slice of slicesBySize(rows)) {
    await run(sql`
    update ${jsonRecords(slice, Object.keys(batch.jobTypes))} as o
    straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = o.o_hash and j.id = o.o_id
    set ${batch.assignments}
  `);
    if (batch.upsertsAttempts) {
      await run(upsertAttempts(t, jsonRecords(slice, ['o_hash', 'o_id', ...Object.keys(batch.attemptTypes)])));
    }
  }
  if (batch.deletesAttempts) {
    const keys = rows.filter(row => row.a_state === 'delete').map(row => [row.o_hash, row.o_id, row.o_ordinal]);
    await run(deleteByKey(t.attempt, hasKey(['scope_hash', 'job_id', 'ordinal'], keys as Value[][])));
  }

  return unchanged;
}

/** Jobs per locking read, whose time limit also counts the reading. */
const jobsPerLock = 500;

/**
 * The locks of a key's awaiting jobs take the place of an advisory lock: of two merges, the one that reads later finds
 * every job that the other holds. Each locks its jobs in the order of the primary key.
 */
export const mysqlMerge: MergeStatements = {
  // A write can wait too, for the unique key of a job that an application has staged. Its timeout counts whole seconds.
  exclusively: async (run, { waitMs }, work) => {
    await run(sql`set @durable_job_lock_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1`);
    try {
      return await work(
        runnerOf(each => (/for update\s*$/.test(each.sql) ? lockWithin(run, waitMs, each) : run(each))),
      );
    } finally {
      await run(sql`set innodb_lock_wait_timeout = @durable_job_lock_wait`);
    }
  },

  lockAwaiting: (t, hashes) => async run => {
    const found = await run(sql`select ${columnsOf('job', ['scope_hash', 'id'], 'j')} ${awaitingOfKeys(t, hashes)}`);
    const keys = jobKeysOf(found).sort((a, b) => compareTexts(a.join(''), b.join('')));
    const locked: MergedJobRow[][] = [];
    for (const some of slicesOf(keys, jobsPerLock)) {
      const read = sql`select ${mergedColumns}, ${rowVersion} from ${t.job} j ${byPrimaryKey}`;
      locked.push(
        await run(sql<Selected<typeof read>>`${read} where ${isOneOfJobs(some)} and ${isAwaitingKey} for update`),
      );
    }

    return locked.flat();
  },

  deleteUnchanged: (t, jobs) => async run => {
    const rows = await run(sql`
      select ${columnsOf('job', ['scope_hash', 'id'], 'j')}, ${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} ${asIsParent}
      from ${t.job} j ${byPrimaryKey} where ${hasKeyOf(['scope_hash', 'revision', 'id'], jobs)} for update
    `);
    if (rows.length > 0) {
      await run(deleteByKey(t.job, isOneOfJobs(jobKeysOf(rows))));
    }

    return rows;
  },

  // MariaDB's duplicate check also locks the index entry after the key. If an open transaction has staged that one, the
  // merge would wait for it or deadlock with it. A new value that sorts after every hash makes it the merge's own entry.
  beforeTakingKeys: (t, jobs) => sql`
    update ${t.job} j ${byPrimaryKey} set unique_hash = concat('z', uuid()) where ${isOneOfJobs(jobKeysOf(jobs))}
  `,
};

/**
 * See `SqlDialect.advanceRecurring`. Locked rows are skipped: an application's open transaction may hold one for any
 * length of time, and must not delay the other schedules. Call it in a transaction.
 */
export async function advanceRecurring(
  run: Run,
  t: Tables,
  advances: readonly RecurringAdvance[],
): Promise<RecurringRow[]> {
  const expected = advances.map(({ scope_hash, id, expected }) => [scope_hash, id, expected]);
  const rows = await run(sql`
    select ${recurringColumns} from ${t.recurring} ${byPrimaryKey}
    where ${hasKey(['scope_hash', 'id', 'next_fire_at'], expected)} and not paused for update skip locked
  `);
  const locked = new Map(rows.map(row => [rowKey(row), row]));
  const won = advances.filter(advance => {
    const row = locked.get(rowKey(advance));
    return (
      row !== undefined &&
      row.cron === (advance.planned_cron ?? row.cron) &&
      row.time_zone === (advance.planned_zone ?? row.time_zone)
    );
  });

  if (won.length > 0) {
    await run(sql`
      update ${jsonRecords(won, ['scope_hash', 'id', 'new_next', 'new_last'])} as advanced
      straight_join ${t.recurring} r ${byPrimaryKey} on r.scope_hash = advanced.scope_hash and r.id = advanced.id
      set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    `);
  }

  return won.map(advance => locked.get(rowKey(advance))!);
}

export function lockFreeRecurring(t: Tables, keys: readonly RowKey[]): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns} from ${t.recurring} ${byPrimaryKey}
    where ${hasKey(['scope_hash', 'id'], keys)} for update skip locked
  `;
}

/**
 * See `SqlDialect.deleteFinished`. It locks the jobs by key and checks them again, so it never deletes a job that is
 * being retried. Dependencies on a job that didn't succeed remain, so that its children count it as cancelled. Call it
 * in a transaction.
 */
export async function deleteFinishedJobs(run: Run, t: Tables, prunable: Prunable): Promise<DeletedRow[]> {
  const found = await run(prunableJobs(t, prunable, dependenciesBy));
  const isStillFinished =
    prunable.of === 'state'
      ? sql`and j.state = ${prunable.state} and j.finished_at < ${prunable.before}`
      : oneOf(sql`j.state`, prunable.states);
  const lock = sql`
    select ${columnsOf('job', ['scope_hash', 'id', 'state', 'limit_key', 'created_at', 'finished_at'], 'j')} from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(jobKeysOf(found))} ${isStillFinished} ${prunable.condition ?? sql``}
    for update skip locked
  `;
  const jobs = found.length === 0 ? [] : await run(lock);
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
export async function deleteSteps(run: Run, t: Tables, jobs: readonly StepOwner[]): Promise<void> {
  const keys = jobs.map(job => [job.scope_hash, job.id, Number(job.created_at)]);
  const columns = ['scope_hash', 'job_id', 'job_created_at'];
  const steps = await run(
    sql<
      JobKeyRow | { id: null }
    >`select distinct scope_hash, batch_id as id from ${t.step} ${byPrimaryKey} where ${hasKeyPrefix(columns, 'name', keys)}`,
  );

  if (steps.length > 0) {
    const batches = jobKeysOf(steps.filter(step => step.id !== null));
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
): Promise<NoColumns[]> {
  const edges = sql`select scope_hash, job_id, parent_id from ${t.dependency}`;
  // With an `or`, the server may scan the table.
  const chosen = sql`
    ${edges} ${byPrimaryKey} where ${hasKeyPrefix(['scope_hash', 'job_id'], 'parent_id', children)}
    union all ${edges} force index (durable_job_dependency_resolve) where ${hasKeyPrefix(['scope_hash', 'parent_id'], 'job_id', parents)}
  `;

  return run(t.syntax.delete({ table: t.dependency, key: ['scope_hash', 'job_id', 'parent_id'], chosen }));
}

export function lookUpJobs<R>(t: Tables, keys: readonly RowKey[], columns: Columns<R>): Statement<R> {
  return sql`select ${columns} from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(keys)}`;
}
