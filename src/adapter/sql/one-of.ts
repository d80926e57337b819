import { list, sql, type Statement } from './statement.ts';

/** An `and` condition that a column has one of the values. Undefined adds no condition; `[]` matches nothing. */
export function oneOf(column: Statement, values: readonly string[] | undefined): Statement {
  if (values === undefined) {
    return sql``;
  }
  // Use `=` for a single value, to match the predicates of the partial indexes.
  return values.length === 0
    ? sql`and 1 = 0`
    : values.length === 1
      ? sql`and ${column} = ${values[0]!}`
      : sql`and ${column} in (${list(values)})`;
}
