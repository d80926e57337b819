import type { Tables } from '../tables.ts';
import { sql, values, type Statement } from '../statement.ts';

/** Deletes jobs that this transaction has just inserted, so no other transaction has seen them. */
export function deleteJobs(t: Tables, keys: ReadonlyArray<readonly [scopeHash: string, id: string]>): Statement {
  return sql`
    delete from ${t.job} where (scope_hash, id) in (${values(keys)})
  `;
}
