import { dependenciesBy } from './dependencies-by.ts';
import type { RowKey } from '../job-row.ts';
import { sql, values, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The keys of the jobs that depend on `parents`, each once. `lateral` forces a lookup for each parent. */
export function childrenOf(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`
    select distinct d.scope_hash, d.job_id
    from (${values(parents)}) as parents
    cross join lateral (${dependenciesBy(t, 'parent_id', { scopeHash: 'parents.column1', id: 'parents.column2' })}) d
  `;
}
