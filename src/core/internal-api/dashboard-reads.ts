// These keys of internal methods are registered, because the dashboard and `Jobs` may come from different module formats.

/** The method of `Admin` that calls `Store.detailsOfAll()`. An application's own implementation lacks it. */
export const detailsOfAll: unique symbol = Symbol.for('mikro-orm-jobs.detailsOfAll');

/** The method of `DeadLetterGroup` that masks its latest error and returns the pattern of that. A copied group lacks it. */
export const patternAfter: unique symbol = Symbol.for('mikro-orm-jobs.patternAfter');

/** Set in the filter of `groups()` to get the groups of version 1.5, whose short keys the CLI still accepts. */
export const byFirstLine: unique symbol = Symbol.for('mikro-orm-jobs.byFirstLine');
