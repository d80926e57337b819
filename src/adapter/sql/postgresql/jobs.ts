import { awaitingOfKeys, mergedColumns, type MergeStatements } from '../dedupe.ts';
import { asIsParent, isParent } from '../dependencies.ts';
import type { JobsRead, Prunable, RecurringAdvance, SqlDialect, WrittenRow } from '../dialect.ts';
import { deleteAttempts, upsertAttempts, type PatchBatch, type RecordRow } from '../job-patch.ts';
import {
  insertedColumns,
  insertedDefinitions,
  insertedNames,
  jobKeyColumns,
  rowKey,
  type JobKeyRow,
  type NewJobRow,
  type RowKey,
} from '../job-row.ts';
import { hasPlannedSchedule, lastFired, recurringColumns, type RecurringRow } from '../recurring.ts';
import { prunableJobs } from '../retention.ts';
import { Columns, prepared, preparedOnce, Raw, sql, type Run, type Statement } from '../statement.ts';
import type { StepOwner } from '../steps.ts';
import { columnsOf, type CountRow } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { dependenciesBy, fromDependencies } from './dependencies.ts';
import { hasKey, inScope, keyLimit } from './locks.ts';

/**
 * Inserts a batch, skipping jobs whose primary key or unique key is taken.
 *
 * - Each row is sent as its differences from the first, because the jobs of a batch share most of their values.
 * - `not exists` avoids the serialization error that `on conflict` raises under REPEATABLE READ, even for a visible
 *   row.
 * - `order by` prevents deadlocks between batches (measured: 206 to 233 deadlocks in 400 rounds without it).
 * - The `nullif` is always null, but makes the planner expect one row. PostgreSQL plans each batch anew while the generic
 *   plan looks costlier than earlier custom plans, so the estimate must follow neither the batch's size nor the table's.
 * - `offset 0` keeps the checks as index lookups per row. As anti joins they scan the table for each row once an
 *   ANALYZE has seen only this transaction's uncommitted rows.
 */
export function insertJobs(t: Tables, rows: readonly NewJobRow[]): Statement<JobKeyRow> {
  const values = {
    first: JSON.stringify(rows[0]),
    differences: JSON.stringify(rows.map(row => differencesFrom(rows[0]!, row))),
  };

  return preparedOnce(t, 'insertJobs', values, ({ first, differences }) => sql`
    insert into ${t.job} (${insertedColumns})
    select x.*
    from (
      select job.*
      from json_to_record(${first}::json) as first_job(${insertedDefinitions}),
        json_populate_recordset(first_job, ${differences}::json) as job(${insertedDefinitions})
      where nullif(job.id, job.id) is null offset 0
    ) as x
    where not exists (select 1 from ${t.job} j where j.scope_hash = x.scope_hash and j.id = x.id offset 0)
      and (x.unique_hash is null or not exists (select 1 from ${t.job} j where j.unique_hash = x.unique_hash offset 0))
    order by x.unique_hash nulls first, x.scope_hash, x.id collate "C"
    on conflict do nothing
    returning ${jobKeyColumns}
  `); // prettier-ignore
}

function differencesFrom<R extends object>(first: R, row: R): Partial<R> {
  const differences: Partial<R> = {};
  for (const column in row) {
    if (row[column] !== first[column]) differences[column] = row[column];
  }

  return differences;
}

/**
 * Above READ COMMITTED, only the unique index shows whether a job has released its key since the snapshot. If a newer
 * row holds the key, `on conflict` raises a serialization failure, which must not abort the application's transaction.
 * A PL/pgSQL block catches it. A savepoint would also roll back statements that the application sends in parallel.
 */
export const oldSnapshots: NonNullable<SqlDialect['oldSnapshots']> = {
  // `xmax` is set once a row version has been updated, deleted or locked.
  column: sql`
    j.xmax <> '0' and current_setting('transaction_isolation') in ('repeatable read', 'serializable')
      and exists (select 1 from pg_language where lanname = 'plpgsql' and has_language_privilege(oid, 'usage'))
      as may_be_outdated
  `,

  insertIfReleased(t, rows) {
    // A block takes no parameters. In Base64, no payload can end the literal.
    const encoded = new Raw(`'${Buffer.from(JSON.stringify(rows)).toString('base64')}'`);
    // Only a conflict between SERIALIZABLE transactions has a detail. The application must retry that one.
    const block = sql`
      declare
        new_job json;
        failure_detail text;
      begin
        for new_job in select json_array_elements(convert_from(decode(${encoded}, 'base64'), 'UTF8')::json) loop
          begin
            insert into ${t.job} (${insertedColumns})
            select ${insertedColumns} from json_to_record(new_job) as x(${insertedDefinitions})
            on conflict do nothing;
          exception when serialization_failure then
            get stacked diagnostics failure_detail = pg_exception_detail;
            if failure_detail <> '' then raise; end if;
          end;
        end loop;
      end
    `;

    return sql`do ${block.sql}`;
  },
};

/** The ASCII unit separator. It can't occur in JSON, which escapes control characters, or in an id. */
const separator = '\x1f';

/**
 * Inserts new jobs that differ only in id, payload and subject, in the given order. Each is created `position`
 * microseconds after `similar`. Ids and payloads are sent as delimited strings and shared values once, which cuts the
 * work of server and client to a third. A duplicate key fails the whole statement.
 *
 * With `mayExist`, it inserts nothing if it can see a job with one of the ids, and returns the `count` of inserted jobs.
 * A repeated batch then raises no error, leaves no dead rows and doesn't wait for a job that is being updated. `offset
 * 0` keeps that check an index lookup per id.
 */
export function insertSimilarJobs(
  t: Tables,
  similar: NewJobRow,
  jobs: ReadonlyArray<Pick<NewJobRow, 'id' | 'payload' | 'subject'> & { readonly position: number }>,
  mayExist: boolean,
): Statement<Partial<CountRow>> {
  const ids = jobs.map(({ id }) => id).join(separator);
  const payloads = jobs.map(({ payload }) => payload).join(separator);
  const positions = `{${jobs.map(({ position }) => position).join()}}`;
  // JSON, because a subject can contain the separator. `unnest` pads an empty array with nulls.
  const subjects = jobs.some(({ subject }) => subject !== null) ? jobs.map(({ subject }) => subject) : [];
  const own: Partial<Record<keyof NewJobRow, Statement>> = {
    id: sql`x.id`,
    payload: sql`x.payload`,
    subject: sql`x.subject`,
    created_at: sql`${similar.created_at}::bigint + x.position`,
  };
  const names = insertedNames.filter(name => name in own || similar[name] !== null);
  const selected = names.map(name => own[name] ?? sql`${similar[name]}`);
  const insert = sql`
    insert into ${t.job} (${new Raw(names.join(', '))})
    select ${selected.reduce((all, one) => sql`${all}, ${one}`)}
    from unnest(
      string_to_array(${ids}, chr(31)), string_to_array(${payloads}, chr(31)), ${positions}::integer[],
      array(select json_array_elements_text(${JSON.stringify(subjects)}::json))
    ) as x(id, payload, position, subject)
  `;
  if (!mayExist) {
    return prepared(insert);
  }

  return prepared(sql<CountRow>`
    with inserted as (
      ${insert}
      where not exists (
        select 1 from unnest(string_to_array(${ids}, chr(31))) as wanted(id)
        where exists (select 1 from ${t.job} j where j.scope_hash = ${similar.scope_hash} and j.id = wanted.id offset 0)
      )
      returning 1
    )
    select count(*) as count from inserted
  `);
}

/**
 * Reads jobs by key, with `xmin` as the row version that `writeJobs` compares. `xmin` changes with every update,
 * including a manual one that leaves `revision` alone, and with a job that was deleted and submitted again. Rows are
 * locked in key order (unordered batches deadlocked 320 times in 300 rounds). Ordering by `j.scope_hash` would let
 * the planner scan the whole primary key (see `inScope`).
 */
export async function readJobs(run: Run, t: Tables, request: JobsRead): Promise<RecordRow[]> {
  const { keys, columns, lock, isFrequent } = request;
  if (lock === 'briefly') {
    await run(sql`set local lock_timeout = '500ms'`);
  }

  const read = sql<RecordRow>`
    select ${columns}, j.xmin::text as row_version
    from (
      select value ->> 0 as k_hash, value ->> 1 as k_id from json_array_elements(${JSON.stringify(keys)}::json)
      limit ${keyLimit(keys.length)}
    ) as k
    join ${t.job} j on ${inScope('j', 'k.k_hash')} and j.id = k.k_id
    ${lock === 'none' ? sql`where ${isWritable(t)}` : sql`order by k.k_hash, j.id for update of j`}
  `;
  const rows = await run(isFrequent ? prepared(read) : read);
  if (lock === 'none' || rows.length === keys.length) {
    return rows;
  }

  // `for update` omits jobs that row-level security lets the role read but not update. They must not count as missing.
  const locked = new Set(rows.map(rowKey));
  const omitted = keys.filter(([hash, id]) => !locked.has(rowKey({ scope_hash: hash, id })));
  return rows.concat(await readJobs(run, t, { ...request, keys: omitted, lock: 'none' }));
}

/**
 * Always true, and locks no row, but a read-only server rejects it like a write. After a failover, the old primary's
 * stale rows could otherwise suggest that nothing needs to be written. No write would then fail, so the connection to
 * that server would never be replaced.
 */
function isWritable(t: Tables): Statement {
  return sql`not exists (select 1 from ${t.job} where false for update)`;
}

const writtenColumns = new Columns<JobKeyRow>('o_hash as scope_hash, o_id as id').and(
  columnsOf('job', ['dedupe_hash', 'limit_key']),
);

/**
 * A compare-and-set of jobs and their attempts, in one statement that never waits for a job's lock.
 *
 * `is_parent` is reliable although it is read from the statement's snapshot: committing a child updates its running
 * parents (`touchParents`), so either that update makes this one skip the job, or it waits and sees the new state. The
 * keys come from the update, not from the lock, because a trigger may skip rows.
 */
export async function writeJobs(run: Run, t: Tables, batch: PatchBatch, isFrequent: boolean): Promise<WrittenRow[]> {
  const { rows, assignments, upsertsAttempts, deletesAttempts } = batch;
  const types = { o_revision: 'integer', o_version: 'text', ...batch.jobTypes, ...batch.attemptTypes };
  const definitions = Object.entries(types).map(([name, type]) => `${name} ${type}`);

  const write = sql`
    with unchanged as materialized (
      select o.*, j.ctid as row_id
      from (
        select * from json_to_recordset(${JSON.stringify(rows)}::json) as x(${new Raw(definitions.join(', '))})
        limit ${keyLimit(rows.length)}
      ) as o
      join ${t.job} j on ${inScope('j', 'o.o_hash')} and j.id = o.o_id
        and (j.revision, j.xmin::text) is not distinct from (o.o_revision, o.o_version)
      for update of j skip locked
    ),
    written as (
      update ${t.job} j set ${assignments} from unchanged o where j.ctid = o.row_id returning o.*, j.dedupe_hash, j.limit_key
    )
    ${upsertsAttempts ? sql`, upserted as (${upsertAttempts(t, sql`written`)})` : sql``}
    ${deletesAttempts ? sql`, deleted as (${deleteAttempts(t, sql`written`)})` : sql``}
    select ${writtenColumns}, ${isParent(t, { scopeHash: 'o.o_hash', id: 'o.o_id' })} ${asIsParent}
    from written o
  `;
  return await run(isFrequent ? prepared(write) : write);
}

export const postgresqlMerge: MergeStatements = {
  // Row locks alone would deadlock, because concurrent merges of a key see different jobs. The advisory locks end with
  // the transaction, so they work through a pooler, and are taken in the order of `hashes`.
  exclusively: async (run, { hashes, waitMs }, work) => {
    await run(sql`
      select set_config('lock_timeout', ${`${waitMs}ms`}, true),
             pg_advisory_xact_lock(('x' || left(hash, 16))::bit(64)::bigint)::text
      from unnest(string_to_array(${hashes.join()}, ',')) as hash
    `);
    return work(run);
  },

  lockAwaiting: (t, hashes) => sql`
    select ${mergedColumns}, j.xmin::text as row_version ${awaitingOfKeys(t, hashes)} for update
  `,

  deleteUnchanged: (t, jobs) => sql`
    delete from ${t.job} j
    using (
      select * from json_to_recordset(${JSON.stringify(jobs)}::json) as x(scope_hash varchar, id varchar, revision integer)
      limit ${keyLimit(jobs.length)}
    ) as seen
    where ${inScope('j', 'seen.scope_hash')} and j.id = seen.id and (j.revision = seen.revision) is true
    returning ${columnsOf('job', ['scope_hash', 'id'], 'j')}, ${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} ${asIsParent}
  `,
};

/**
 * Advances recurring jobs by compare-and-set, so only one concurrent caller fires each occurrence. The condition is
 * rechecked under the lock. Locked rows are skipped: an application's open transaction may hold one for any length of
 * time, and must not delay the other schedules.
 */
export function advanceRecurring(t: Tables, advances: readonly RecurringAdvance[]): Statement<RecurringRow> {
  return sql`
    with advanced as materialized (
      select r.scope_hash as advanced_scope_hash, r.id as advanced_id, m.new_next, m.new_last
      from json_to_recordset(${JSON.stringify(advances)}::json) as m(
        scope_hash varchar, id varchar, expected bigint, planned_cron varchar, planned_zone varchar, new_next bigint,
        new_last bigint
      )
      join ${t.recurring} r on r.scope_hash = m.scope_hash and r.id = m.id and r.next_fire_at = m.expected and not r.paused
        and ${hasPlannedSchedule('m')}
      for update of r skip locked
    )
    update ${t.recurring}
    set next_fire_at = advanced.new_next, last_fire_at = ${lastFired}
    from advanced
    where scope_hash = advanced.advanced_scope_hash and id = advanced.advanced_id
    returning ${recurringColumns}
  `;
}

export function lockFreeRecurring(t: Tables, keys: readonly RowKey[]): Statement<RecurringRow> {
  return sql`
    select ${recurringColumns} from (${t.syntax.rows(keys)}) as asked
    join ${t.recurring} r on ${inScope('r', 'asked.column1')} and r.id = asked.column2
    for update of r skip locked
  `;
}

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
export function deleteFinishedJobs(t: Tables, prunable: Prunable) {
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
    returning ${columnsOf('job', ['scope_hash', 'id', 'state', 'limit_key', 'finished_at'], 'j')}
  `;
}

/**
 * The CTEs that delete the steps of the jobs in the CTE `prunable`, and the member lists of their batches.
 *
 * @param condition further conditions on the step `s` and its job `x`, each beginning with `and`
 */
function stepDeletion(t: Tables, condition = sql``): Statement {
  const members = dependenciesBy(t, 'job_id', { scopeHash: 'b.scope_hash', id: 'b.batch_id' }, sql`d.ctid`);

  return sql`
    steps as (
      delete from ${t.step} s using prunable x where ${hasKey('s', 'x', 'job_id')} ${condition}
      returning s.scope_hash, s.batch_id
    ),
    members as (
      delete from ${t.dependency} where ctid = any(array(
        select d.ctid from steps b cross join lateral (${members}) d where b.batch_id is not null
      ))
    )
  `;
}

/** Does nothing under row-level security, where a job that the role can't see may exist. */
export function deleteOrphanedSteps(t: Tables, jobs: readonly StepOwner[]): Statement {
  return sql`
    with prunable as materialized (
      select * from json_to_recordset(${JSON.stringify(jobs)}::json) as x(scope_hash varchar, id varchar, created_at bigint)
      where not row_security_active(${t.job.sql}::text)
      limit ${keyLimit(jobs.length)}
    ),
    ${stepDeletion(t, sql`and (s.job_created_at = x.created_at) is true`)}
    select 1
  `;
}

/** `offset 0` keeps the planner from replacing the lookups with a scan, whatever its statistics. */
export function lookUpJobs<R>(t: Tables, keys: readonly RowKey[], columns: Columns<R>): Statement<R> {
  return sql`
    select found.*
    from json_array_elements(${JSON.stringify(keys)}::json) as k(key)
    cross join lateral (
      select ${columns} from ${t.job} j where j.scope_hash = k.key ->> 0 and j.id = k.key ->> 1 offset 0
    ) as found
  `;
}
