import type { Micros } from '../../core/basics/time.ts';
import { sql, type Statement } from './statement.ts';

/**
 * The lower time bound of a list that is sorted newest first. If an inclusive bound equals the upper one, MySQL may read
 * the rows of that instant in ascending order, although the `order by` says `desc`, and a page would skip some.
 */
export function atOrAfter(instant: Micros): Statement {
  return sql`> ${instant - 1}`;
}
