import { sql, type Statement } from './statement.ts';

/**
 * A LIMIT or OFFSET that the planner can't evaluate, so that it prefers an index scan that stops early. If it knows the
 * number and the statistics predict fewer rows than that, PostgreSQL reads and sorts every matching row.
 * SQLite recompiles a prepared statement for each execution if it can evaluate a bound LIMIT.
 */
export function opaqueLimit(count: number): Statement {
  return sql`(select ${count})`;
}
