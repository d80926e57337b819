import { insertedColumns, insertedDefinitions, type NewJobRow } from '../job-row.ts';
import type { Tables } from '../tables.ts';
import { prepared, sql, type Statement } from '../statement.ts';

/**
 * Inserts a batch, skipping jobs whose primary key or unique key is taken.
 *
 * - `not exists` avoids the serialization error that `on conflict` raises under REPEATABLE READ, even for a visible
 *   row.
 * - `order by` prevents deadlocks between batches (measured: 206 to 233 deadlocks in 400 rounds without it).
 * - `limit` is a planner hint. Without it, the planner expects 100 rows and scans a table of tens of thousands of jobs
 *   for a single one.
 * - `offset 0` keeps the checks as index lookups per row. As anti joins they scan the table for each row once an
 *   ANALYZE has seen only this transaction's uncommitted rows.
 */
export function insertJobs(t: Tables, rows: readonly NewJobRow[]): Statement {
  return prepared(sql`
    insert into ${t.job} (${insertedColumns})
    select ${insertedColumns}
    from (
      select * from json_to_recordset(${JSON.stringify(rows)}::json) as x(${insertedDefinitions})
      limit ${rows.length}
    ) as x
    where not exists (select 1 from ${t.job} j where j.scope_hash = x.scope_hash and j.id = x.id offset 0)
      and (x.unique_hash is null or not exists (select 1 from ${t.job} j where j.unique_hash = x.unique_hash offset 0))
    order by x.unique_hash nulls first, x.scope_hash, x.id collate "C"
    on conflict do nothing
    returning scope_hash, id
  `);
}
