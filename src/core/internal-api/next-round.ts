/**
 * The internal option with which `sendSignal()` sends the next round of a signal that the job repeats, for the command
 * line. Registered, because that and `Jobs` may come from different module formats.
 */
export const nextRound: unique symbol = Symbol.for('mikro-orm-jobs.nextRound');
