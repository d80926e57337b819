import { slicesOf } from '../../../core/basics/slices.ts';
import { mysqlCollation } from '../../../entities/mysql-schema.ts';
import { isCancelledStatement } from '../database-errors.ts';
import { list, Raw, sql, type Row, type Run, type Statement, type Value } from '../statement.ts';
import { joined } from '../syntax.ts';

/**
 * Follows the table of every statement that locks rows by key. Given a condition on `state`, the optimizer may prefer a
 * secondary index, and then waits for the locks of unrelated rows.
 */
export const byPrimaryKey = new Raw('force index (primary)');

/**
 * Stands for the `order by` of a query that relies on the order of its index, because the server would sort the whole
 * range. `setup` turns Multi-Range Read off for such a statement, whose main `select` must not be in parentheses.
 */
export const inIndexOrder = new Raw('/* in index order */');

/** MariaDB also turns a list of 1,000 plain values into a subquery. */
const maxListLength = 999;

/**
 * The condition that a row has one of the keys, grouped by all columns but the last. MariaDB turns a long list of row
 * values into a subquery, and then scans the table.
 */
export function hasKey(columns: readonly string[], keys: ReadonlyArray<readonly Value[]>): Statement {
  const groups = new Map<string, Array<readonly Value[]>>();
  for (const key of keys) {
    const prefix = JSON.stringify(key.slice(0, -1));
    (groups.get(prefix) ?? groups.set(prefix, []).get(prefix)!).push(key);
  }

  const ranges = [...groups.values()]
    .flatMap(group => [...slicesOf(group, maxListLength)])
    .map(group => {
      const equal = columns.slice(0, -1).map((column, index) => sql`${new Raw(column)} = ${group[0]![index]!} and `);
      return sql`${joined(equal, '')}${new Raw(columns.at(-1)!)} in (${list(group.map(key => key.at(-1)!))})`;
    });

  return ranges.length === 0 ? sql`1 = 0` : sql`(${joined(ranges, ' or ')})`;
}

/** Like `hasKey`, for rows that have these columns. */
export function hasKeyOf(columns: readonly string[], rows: readonly object[]): Statement {
  const keys = rows.map(row => columns.map(column => (row as Row)[column] as Value));

  return hasKey(columns, keys);
}

/**
 * Like `hasKey`, for the leading columns of an index whose next column is the text `next`. From 200 equalities on, the
 * servers estimate from statistics, and read the whole scope if those are stale. A range makes them look at the index.
 */
export function hasKeyPrefix(
  columns: readonly string[],
  next: string,
  keys: ReadonlyArray<readonly Value[]>,
): Statement {
  return sql`${hasKey(columns, keys)} ${new Raw(keys.length < 200 ? '' : `and ${next} >= ''`)}`;
}

/** The condition that the job `j` is one of these. */
export function isOneOfJobs(keys: ReadonlyArray<readonly [scopeHash: string, id: string]>): Statement {
  return hasKey(['j.scope_hash', 'j.id'], keys);
}

/**
 * A list of rows as a table function, which needs an alias. Its texts compare like those of the library's columns;
 * literals would have the connection's collation, which ignores case. MySQL refuses it in a locking read.
 */
export function jsonTable(
  columns: readonly string[],
  rows: ReadonlyArray<ReadonlyArray<Value | undefined>>,
): Statement {
  const definitions = columns.map((name, index) => `${name} ${typeOf(rows, index)} path '$[${index}]'`);
  const json = JSON.stringify(rows.map(row => row.map(value => (typeof value === 'boolean' ? Number(value) : value))));

  return sql`json_table(${json}, '$[*]' columns (${new Raw(definitions.join(', '))}))`;
}

/** Like `jsonTable`, for rows that are objects. */
export function jsonRecords<R extends object>(rows: readonly R[], columns: ReadonlyArray<keyof R & string>): Statement {
  return jsonTable(
    columns,
    rows.map(row => columns.map(column => row[column] as Value | undefined)),
  );
}

/** A type that holds every value of the column, because `json_table` truncates with only a warning. */
function typeOf(rows: ReadonlyArray<ReadonlyArray<Value | undefined>>, index: number): string {
  let longest = 0;
  for (const { [index]: value } of rows) {
    if (typeof value === 'string') {
      longest = Math.max(longest, value.length);
    } else if (value !== null && value !== undefined) {
      return 'bigint';
    }
  }

  return `${longest > 255 ? 'mediumtext' : 'varchar(255)'} ${mysqlCollation}`;
}

/**
 * MariaDB accepts statements of 16 MiB by default. A character takes up to 7 bytes there: a control character that is
 * escaped as JSON and then as SQL.
 */
const maxCharacters = 2_000_000;

/** Splits rows (objects or arrays) into slices that each fit into one statement. */
export function* slicesBySize<R extends object>(rows: readonly R[]): Generator<R[]> {
  let start = 0;
  let total = 0;

  for (const [index, row] of rows.entries()) {
    const size = Object.values(row).reduce<number>((sum, value) => sum + sizeOf(value), 0);
    if (index > start && total + size > maxCharacters) {
      yield rows.slice(start, index);
      [start, total] = [index, 0];
    }
    total += size;
  }

  if (rows.length > 0) {
    yield rows.slice(start);
  }
}

function sizeOf(value: unknown): number {
  return 4 + (typeof value === 'string' ? value.length : 0);
}

/** The characters that MikroORM escapes with a backslash, which `NO_BACKSLASH_ESCAPES` would read as text. */
const escaped = /[\0\b\t\n\r\x1a"'\\]/;

/** Makes MikroORM inline a value as SQL that means the same under every `sql_mode`. */
export function inlineValue(value: Value): unknown {
  return typeof value === 'string' && escaped.test(value) ? new TextLiteral(value) : value;
}

/** A class, because MikroORM would serialize a plain object as JSON. */
class TextLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  /**
   * Quotes are doubled, which every mode understands. Backslashes are doubled too, and the server undoes that unless its
   * parser has: the literal of two backslashes is read in the same way as those in the text.
   */
  toSqlString(): string {
    const quoted = `'${this.text.replaceAll("'", "''")}'`;
    const pair = String.raw`'\\'`;

    return quoted.includes('\\') ? `replace(${quoted.replaceAll('\\', '\\\\')}, ${pair}, left(${pair}, 1))` : quoted;
  }
}

/** Limits the time of a query. */
export function withTimeLimit<R>(ms: number, query: Statement<R>): Statement<R> {
  return withSetting(query, `max_execution_time(${ms})`, `max_statement_time = ${ms / 1000}`);
}

/**
 * Gives a query an optimizer hint on MySQL, or a variable on MariaDB; each server ignores the other's comment. The query
 * can't be nested afterwards, and its main `select` must not be in parentheses.
 */
export function withSetting<R>(query: Statement<R>, hint: string, variable: string): Statement<R> {
  let depth = 0;
  let isHinted = false;
  const hinted = query.sql.replace(/`[^`]*`|[()]|\bselect\b( \/\*\+)?/g, (token, hasHints?: string) => {
    depth += Number(token === '(') - Number(token === ')');
    if (isHinted || depth > 0 || !token.startsWith('select')) return token;

    isHinted = true;
    return `select /*+ ${hint}${hasHints ? '' : ' */'}`;
  });

  return withVariable({ ...query, sql: hinted }, variable);
}

/** Sets a variable of MariaDB for one statement. */
export function withVariable<R>(statement: Statement<R>, variable: string): Statement<R> {
  const { sql: text } = statement;
  const prefix = '/*M! set statement ';
  const rest = text.startsWith(prefix) ? `, ${text.slice(prefix.length)}` : ` for */ ${text}`;

  return { ...statement, sql: prefix + variable + rest };
}

/**
 * Runs a locking read that waits at most `ms`, and then fails with a lock timeout. `innodb_lock_wait_timeout` would
 * outlast the transaction, and counts whole seconds.
 */
export async function lockWithin<R>(run: Run, ms: number, select: Statement<R>): Promise<R[]> {
  try {
    return await run(withTimeLimit(ms, select));
  } catch (error) {
    throw isCancelledStatement(error) ? Object.assign(error as Error, { errno: 1205 }) : error;
  }
}
