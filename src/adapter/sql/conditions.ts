import type { Micros } from '../../core/basics/clock.ts';
import { list, Raw, sql, type Statement } from './statement.ts';

/**
 * Checks the state of a row that is found by its key or row id. `is true` hides the condition from the partial indexes:
 * after an ANALYZE that saw no row in this state, the planner assumes that such an index is empty and scans all of it
 * instead of using the key.
 */
export function hasState(column: string, ...states: readonly string[]): Raw {
  return new Raw(`(${column} in (${states.map(state => `'${state}'`).join(', ')})) is true`);
}

/**
 * The lower time bound of a list that is sorted newest first. If an inclusive bound equals the upper one, MySQL may read
 * the rows of that instant in ascending order, although the `order by` says `desc`, and a page would skip some.
 */
export function atOrAfter(instant: Micros): Statement {
  return sql`> ${instant - 1}`;
}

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
