import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { SqlDialect } from '../dialect.ts';
import { matching } from '../search/matching.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The `onlyIf` filter, which a job must still match for an operator action to change it, as a condition that begins
 * with `and`; empty without a filter. `is true` hides its terms from the planner, which could otherwise scan a partial
 * index instead of looking up the keys.
 */
export function conditionOf(t: Tables, onlyIf: JobFilter | undefined, { search }: SqlDialect): Statement {
  return onlyIf === undefined ? sql`` : sql`and (1 = 1 ${matching(t, onlyIf, search)}) is true`;
}
