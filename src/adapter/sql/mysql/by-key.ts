import { slicesOf } from '../../../core/basics/slices.ts';
import { list, Raw, sql, type Row, type Statement, type Value } from '../statement.ts';
import { joined } from '../syntax.ts';

/**
 * Follows the table of every statement that locks rows by key. Given a condition on `state`, the optimizer may prefer a
 * secondary index, and then waits for the locks of unrelated rows.
 */
export const byPrimaryKey = new Raw('force index (primary)');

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

export function jobKeysOf(rows: readonly Row[]): Array<readonly [scopeHash: string, id: string]> {
  return rows.map(row => [row.scope_hash as string, row.id as string]);
}
