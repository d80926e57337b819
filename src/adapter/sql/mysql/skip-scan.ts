import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, inIndexOrder, withSetting } from './fragments.ts';

/** The primary key of a job as one value, which a scalar subquery can return. */
export function rowIdOf(job: string): Raw {
  return new Raw(`concat(${job}.scope_hash, ${job}.id)`);
}

export function hasRowId(job: string, rowId: string): Raw {
  return new Raw(`${job}.scope_hash = left(${rowId}, 64) and ${job}.id = substr(${rowId}, 65)`);
}

/**
 * One step of a skip scan: `value` of the first job `j` in a range of an index. `range` bounds its first column by
 * inequalities with the job `l`, which has the row id `from`. Every bound must mention `l`: given a constant bound,
 * MariaDB doesn't seek.
 *
 * A correlated subquery can't seek to the start of a range, but a join can ("range checked for each record"). An `order
 * by` would sort the whole range. The test of `revision` keeps the index from being covering, which would make a table
 * scan, in another order, an alternative. A loose index scan can't be forced, and depends on the statistics.
 */
export function firstInRange(
  t: Tables,
  index: string,
  from: string,
  range: Statement,
  value = rowIdOf('j'),
): Statement {
  return sql`(
    select ${value} from ${t.job} l ${byPrimaryKey} straight_join ${t.job} j ${t.syntax.useIndex(index)}
    where ${hasRowId('l', from)} and ${range} and coalesce(j.revision, 0) is not null
    ${inIndexOrder} limit 1
  )`;
}

/** Lifts the limit of 1,000 iterations of a recursive query, at which MariaDB would return a partial result. */
export function withDeepRecursion<R>(query: Statement<R>): Statement<R> {
  return withSetting(query, 'set_var(cte_max_recursion_depth = 10000000)', 'max_recursive_iterations = 10000000');
}
