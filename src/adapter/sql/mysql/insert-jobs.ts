import type { JobKeyRow } from '../dialect.ts';
import { insertedColumns, insertedValues, snapshotColumns, type NewJobRow } from '../job-row.ts';
import { insertNewJobs, type ReadStored } from '../jobs.ts';
import { sql, values, type Row, type Run, type Value } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKey, isOneOfJobs, jobKeysOf } from './by-key.ts';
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
  const from = (index: string, key: readonly string[], keys: ReadonlyArray<readonly Value[]>) =>
    sql`from ${t.job} j ${t.syntax.useIndex(index)} where ${hasKey(key, keys)} ${lock ?? sql``}`;
  if ('keys' in wanted) {
    return sql`select ${columns}, j.payload ${from('primary', ['j.scope_hash', 'j.id'], wanted.keys)}`;
  }

  // Only a lookup by a whole unique key locks no gap.
  const { holdersOf: rows } = wanted;
  const keys = rows
    .filter(row => row.unique_key !== null)
    .map(row => [row.unique_key, row.scope_hash, row.unique_hash]);
  const hashes = rows.filter(row => row.unique_key === null).map(row => [row.dedupe_hash, row.unique_hash]);
  return sql`
    (select ${columns} ${from('durable_job_unique_key', ['j.unique_key', 'j.scope_hash', 'j.unique_hash'], keys)})
    union all
    (select ${columns} ${from('durable_job_unique_dedupe', ['j.dedupe_hash', 'j.unique_hash'], hashes)})
  `;
};
