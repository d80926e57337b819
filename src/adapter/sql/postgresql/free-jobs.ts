import type { Tables } from '../tables.ts';
import type { RowKey } from '../dialect.ts';
import { sql, values, type Statement } from '../statement.ts';

/** Locks jobs in key order. Skips those that another transaction has locked, so that they don't delay the rest. */
export function freeJobs(t: Tables, keys: readonly RowKey[]): Statement {
  return sql`
    select j.scope_hash, j.id
    from (${values(keys)}) as wanted
    join ${t.job} j on j.scope_hash = wanted.column1 and j.id = wanted.column2
    order by j.scope_hash, j.id
    for update of j skip locked
  `;
}
