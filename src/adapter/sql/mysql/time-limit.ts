import { isCancelledStatement } from '../database-errors.ts';
import type { Row, Run, Statement } from '../statement.ts';

/** Limits the time of a query. */
export function withTimeLimit(ms: number, query: Statement): Statement {
  return withSetting(query, `max_execution_time(${ms})`, `max_statement_time = ${ms / 1000}`);
}

/**
 * Gives a query an optimizer hint on MySQL, or a variable on MariaDB; each server ignores the other's comment. The query
 * can't be nested afterwards, and its main `select` must not be in parentheses.
 */
export function withSetting({ sql: text, params }: Statement, hint: string, variable: string): Statement {
  let depth = 0;
  let isHinted = false;
  const hinted = text.replace(/`[^`]*`|[()]|\bselect\b( \/\*\+)?/g, (token, hasHints?: string) => {
    depth += Number(token === '(') - Number(token === ')');
    if (isHinted || depth > 0 || !token.startsWith('select')) return token;

    isHinted = true;
    return `select /*+ ${hint}${hasHints ? '' : ' */'}`;
  });

  return withVariable({ sql: hinted, params }, variable);
}

/** Sets a variable of MariaDB for one statement. */
export function withVariable(statement: Statement, variable: string): Statement {
  const { sql: text } = statement;
  const prefix = '/*M! set statement ';
  const rest = text.startsWith(prefix) ? `, ${text.slice(prefix.length)}` : ` for */ ${text}`;

  return { ...statement, sql: prefix + variable + rest };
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
