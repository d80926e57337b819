import type { Tables } from '../tables.ts';
import type { DependenciesBy } from '../dependencies/dependencies-by.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/**
 * A subquery for the dependencies of a job of the enclosing query: on its parents (`job_id`), or of its children
 * (`parent_id`).
 *
 * Both indexes of the table contain both columns. If the statistics show an empty table, PostgreSQL costs them alike,
 * and may read the whole scope through the wrong one. So this asks for a range in the order of the right one; an
 * equality would make the order redundant. `any` restores the row estimate of an equality, without which large tables
 * trigger JIT compilation.
 */
export function dependenciesBy(
  t: Tables,
  by: 'job_id' | 'parent_id',
  job: { readonly scopeHash: string; readonly id: string },
  columns = sql`d.scope_hash, d.job_id, d.parent_id`,
): Statement {
  const [column, scopeHash, id] = [new Raw(`d.${by}`), new Raw(job.scopeHash), new Raw(job.id)];

  return sql`
    select ${columns} from ${t.dependency} d
    where d.scope_hash = ${scopeHash} and ${column} between ${id} and ${id} and ${column} = any(array[${id}])
    order by ${column}
  `;
}

export const fromDependencies: DependenciesBy = (t, by, job) => sql`from (${dependenciesBy(t, by, job)}) d where true`;
