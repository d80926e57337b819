import type { Tables } from '../tables.ts';
import type { DependenciesBy } from '../dependencies.ts';
import { Raw, sql, type Statement } from '../statement.ts';

type Side = Parameters<DependenciesBy>[1];
type OuterJob = Parameters<DependenciesBy>[2];

const allColumns = sql`d.scope_hash, d.job_id, d.parent_id`;

/**
 * A subquery for the dependencies of a job of the enclosing query: on its parents (`job_id`), or of its children
 * (`parent_id`).
 *
 * If a few large batches or parents have most of the rows, PostgreSQL expects many for every job, and JIT-compiles the
 * statement. A null limit removes no row, but each one that the planner can't evaluate divides its estimate by ten.
 */
export function dependenciesBy(t: Tables, by: Side, job: OuterJob, columns = allColumns): Statement {
  return sql`select * from (${indexRange(t, by, job, columns)} limit (select null::int)) d limit (select null::int)`;
}

/** Has no limit, so that the caller's conditions reach the index scan. */
export const fromDependencies: DependenciesBy = (t, by, job) => sql`from (${indexRange(t, by, job)}) d where true`;

/**
 * Both indexes of the table contain both columns. If the statistics show an empty table, PostgreSQL costs them alike,
 * and may read the whole scope through the wrong one. So this asks for a range in the order of the right one; an
 * equality would make the order redundant. `any` restores the row estimate of an equality, without which large tables
 * trigger JIT compilation.
 */
function indexRange(t: Tables, by: Side, job: OuterJob, columns = allColumns): Statement {
  const [column, scopeHash, id] = [new Raw(`d.${by}`), new Raw(job.scopeHash), new Raw(job.id)];

  return sql`
    select ${columns} from ${t.dependency} d
    where d.scope_hash = ${scopeHash} and ${column} between ${id} and ${id} and ${column} = any(array[${id}])
    order by ${column}
  `;
}
