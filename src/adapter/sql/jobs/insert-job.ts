import { insertedColumns, insertedValues, type NewJobRow } from '../job-columns.ts';
import type { Tables } from '../tables.ts';
import { list, prepared, sql, type Statement } from '../statement.ts';

/**
 * Inserts one job, unless its primary key or unique key is taken. It binds plain values instead of the JSON parameter
 * of `insertJobs`, which halves PostgreSQL's planning time.
 */
export function insertJob(t: Tables, row: NewJobRow): Statement {
  return prepared(sql`
    insert into ${t.job} (${insertedColumns})
    select ${list(insertedValues(row))}
    where not exists (select 1 from ${t.job} j where j.scope_hash = ${row.scope_hash} and j.id = ${row.id})
      ${row.unique_hash === null ? sql`` : sql`and not exists (select 1 from ${t.job} j where j.unique_hash = ${row.unique_hash})`}
    on conflict do nothing
    returning scope_hash, id
  `);
}
