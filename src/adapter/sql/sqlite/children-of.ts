import type { RowKey } from '../job-row.ts';
import { isParent } from '../dependencies.ts';
import { sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The keys of the jobs that depend on `parents`, each once. `cross join` fixes the join order. */
export function childrenOf(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`
    select distinct d.scope_hash, d.job_id
    from (${values(parents)}) as parents cross join ${t.dependency} d
    where d.scope_hash = parents.column1 and d.parent_id = parents.column2
      and ${isParent(t, { scopeHash: 'parents.column1', id: 'parents.column2' })}
  `;
}
