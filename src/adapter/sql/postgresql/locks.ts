import { Raw, sql, type Statement } from '../statement.ts';

/**
 * The first condition of a join to `row` by primary key. If the statistics show an empty table, PostgreSQL costs a scan
 * of the whole index like one lookup, and may compare every row with every key. It only considers that scan if the index
 * order could serve the join, which `any` rules out.
 */
export function inScope(row: string, scopeHash: string): Raw {
  return new Raw(`${row}.scope_hash = any(array[${scopeHash}])`);
}

/**
 * Joins the target `row` of an UPDATE or DELETE, where `lateral` can't be used, to the job keys in `keys`, with a lookup
 * for each key. The `nullif` is always null, but makes the planner expect so few keys that lookups are cheaper than a
 * scan of the table. A row id is no alternative: it misses a row that was updated after the statement's snapshot.
 */
export function hasKey(row: string, keys: string, idColumn = 'id'): Raw {
  const isInScope = inScope(row, `${keys}.scope_hash`).sql;
  return new Raw(`${isInScope} and ${row}.${idColumn} = ${keys}.id and nullif(${keys}.id, ${keys}.id) is null`);
}

/**
 * A LIMIT for a list of `count` keys, as a planner hint. The planner expects 100 rows from a JSON list, and a tenth of
 * that under a limit that it can't evaluate. So it expects at most ten keys, and scans only a small table for them.
 *
 * A plain parameter would make a custom plan for fewer keys look cheaper than the generic plan, so PostgreSQL would plan
 * a prepared statement anew each time, which takes longer than running it.
 */
export function keyLimit(count: number): Statement {
  return count === 1 ? sql`1` : sql`(select ${count}::int)`;
}

/** The end of a `for update` clause: wait for rows that another transaction has locked (`wait`), or skip them (`pass`). */
export type LockWaitPolicy = Raw;

export const wait: LockWaitPolicy = new Raw('');
export const pass: LockWaitPolicy = new Raw('skip locked');
