import { isCancelledStatement } from '../database-errors.ts';
import { Raw, sql, type Row, type Run, type Statement } from '../statement.ts';

/** Limits the time of a statement that starts with `select`. Each server ignores the other's comment. */
export function withTimeLimit(ms: number, select: Statement): Statement {
  const hinted = select.sql.replace(/^\s*select\b/, `select /*+ max_execution_time(${ms}) */`);

  return sql`/*M! set statement max_statement_time = ${new Raw(String(ms / 1000))} for */ ${{ ...select, sql: hinted }}`;
}

/**
 * Runs a locking read that waits at most `ms`, and then fails with a lock timeout. `innodb_lock_wait_timeout` would
 * outlast the transaction, and counts whole seconds.
 */
export async function lockWithin(run: Run, ms: number, select: Statement): Promise<Row[]> {
  try {
    return await run(withTimeLimit(ms, select));
  } catch (error) {
    throw isCancelledStatement(error) ? Object.assign(error as Error, { errno: 1205 }) : error;
  }
}
