import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The hashes of the scopes that have jobs, at one primary key lookup per scope.
 *
 * @param after the last hash of the previous page; '' for the first page
 */
export function scopeHashes(t: Tables, after: string, limit: number): Statement {
  return sql`
    with recursive scope(hash) as (
      select min(scope_hash) from ${t.job} where scope_hash > ${after}
      union all
      select (select min(j.scope_hash) from ${t.job} j where j.scope_hash > scope.hash) from scope where scope.hash is not null
    )
    select hash from scope where hash is not null limit ${limit}
  `;
}
