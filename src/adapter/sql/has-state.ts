import { Raw } from './statement.ts';

/**
 * Checks the state of a row that is found by its key or row id. `is true` hides the condition from the partial indexes:
 * after an ANALYZE that saw no row in this state, the planner assumes that such an index is empty and scans all of it
 * instead of using the key.
 */
export function hasState(column: string, ...states: readonly string[]): Raw {
  return new Raw(`(${column} in (${states.map(state => `'${state}'`).join(', ')})) is true`);
}
