import type { JobKeyRow } from '../dialect.ts';
import { insertedColumns, insertedValues, snapshotColumns, type NewJobRow } from '../job-columns.ts';
import { insertNewJobs } from '../jobs/insert-new-jobs.ts';
import type { ReadStored } from '../jobs/read-jobs.ts';
import { list, sql, values, type Row, type Run } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, isOneOfJobs, jobKeysOf } from './by-key.ts';
import { slicesBySize } from './slices-by-size.ts';

/** See `SqlDialect.insertJobs`. A skipped job's duplicate stays locked until the transaction ends. */
export async function insertJobs(run: Run, t: Tables, rows: readonly NewJobRow[], mayExist = true) {
  const insertAll = async (within: Run) => {
    const inserted: Array<readonly Row[]> = [];
    for (const slice of slicesBySize(rows)) {
      // A failed insert keeps a shared lock, and two transactions that then insert again would deadlock.
      const isInserted = !mayExist && (await within(insertNewJobs(t, slice))).length > 0;
      inserted.push(isInserted ? slice : await insertMissing(within, t, slice));
    }
    return inserted.flat();
  };

  return (await run(rows.length === 1 ? insertNewJobs(t, rows) : insertAll)) as JobKeyRow[];
}

/** Tells the inserted rows from duplicates by a revision that no committed job has, and then corrects it. */
async function insertMissing(run: Run, t: Tables, rows: readonly NewJobRow[]): Promise<Row[]> {
  await run(sql`
    insert into ${t.job} (${insertedColumns}) ${values(rows.map(row => insertedValues({ ...row, revision: -1 })))}
    on duplicate key update revision = revision
  `);
  const inserted = await run(sql`
    select scope_hash, id from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(jobKeysOf(rows))} and revision = -1
  `);
  if (inserted.length > 0) {
    await run(sql`update ${t.job} j ${byPrimaryKey} set revision = 1 where ${isOneOfJobs(jobKeysOf(inserted))}`);
  }

  return inserted;
}

export const readStored: ReadStored = (t, wanted, lock) => {
  const columns = sql`j.scope_hash, j.unique_hash, ${snapshotColumns('j')}`;

  return 'keys' in wanted
    ? sql`select ${columns}, j.payload from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(wanted.keys)} ${lock ?? sql``}`
    : sql`
        select ${columns} from ${t.job} j force index (durable_job_unique)
        where j.unique_hash in (${list(wanted.hashes)}) ${lock ?? sql``}
      `;
};
