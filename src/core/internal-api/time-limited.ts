/**
 * The internal option that gives the reads of a bulk call the statement timeout of a search, for calls that an HTTP
 * request of the dashboard waits for. Registered, because the dashboard and `Jobs` may come from different module formats.
 */
export const timeLimited: unique symbol = Symbol.for('mikro-orm-jobs.timeLimited');
