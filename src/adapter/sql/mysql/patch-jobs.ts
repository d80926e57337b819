import { isParent } from '../dependencies.ts';
import type { JobKeyRow, JobsRead, WrittenRow } from '../dialect.ts';
import { upsertAttempts, type PatchBatch } from '../job-patch.ts';
import { rowKey } from '../job-row.ts';
import { sql, type Row, type Run, type Value } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKey, isOneOfJobs } from './by-key.ts';
import { jsonRecords } from './json-table.ts';
import { deleteByKey } from './mysql-syntax.ts';
import { slicesBySize } from './slices-by-size.ts';
import { lockWithin } from './time-limit.ts';

/**
 * What `writeJobs` compares. The creation time tells a job from a deleted one with the same key, and the state reveals
 * a manual update that left `revision` alone.
 */
export const rowVersion = sql`concat(j.revision, ' ', j.created_at, ' ', j.state) as row_version`;

/** Reads jobs by key. Rows are locked in the order of the primary key. */
export function readJobs(run: Run, t: Tables, { keys, columns, lock }: JobsRead): Promise<Row[]> {
  const read = sql`select ${columns}, ${rowVersion} from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(keys)}`;
  switch (lock) {
    case 'none':
      return run(read);
    case 'briefly':
      return lockWithin(run, 500, sql`${read} for update`);
    case 'wait':
      return run(sql`${read} for update`);
  }
}

/**
 * A compare-and-set of jobs and their attempts that never waits for a job's lock. Call it in a transaction.
 *
 * `is_parent` is reliable although it is read from the statement's snapshot: committing a child raises the revision of
 * its running parents (`touchParents`), so this either skips the job, or that waits and sees the new state. An
 * older snapshot may lack children, so every job then counts as a parent.
 */
export async function writeJobs(run: Run, t: Tables, batch: PatchBatch): Promise<WrittenRow[]> {
  const byKey = new Map(batch.rows.map(row => [`${row.o_hash as string}/${row.o_id as string}`, row]));
  const locked = (await run(sql`
    select j.scope_hash, j.id, j.dedupe_hash, j.limit_key, ${rowVersion},
      ${run.currentRead ? true : isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} as is_parent
    from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(batch.rows.map(row => [row.o_hash as string, row.o_id as string]))}
    for update skip locked
  `)) as WrittenRow[];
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
