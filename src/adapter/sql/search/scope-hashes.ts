import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** `SearchStatements.scopeHashes` as a skip scan. */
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
