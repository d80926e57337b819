/** Registered, because the dashboard and `Jobs` may come from different module formats. */
export const jsonContains: unique symbol = Symbol.for('mikro-orm-jobs.jsonContains');

/** The internal condition with which the dashboard narrows a `text` filter to the spellings of a field. */
export interface JsonCondition {
  /** The searched JSON must also contain one string of each group, ignoring case. */
  readonly [jsonContains]?: ReadonlyArray<readonly string[]>;
}
