/** The method of `jobs.inbox` by which a preview of the CLI or dashboard counts what a replay would overtake. */
export const findOvertaken: unique symbol = Symbol.for('mikro-orm-jobs.findOvertaken');

/** Their option of `replayAll()`: a test for the messages to skip. It also omits the warning, which the preview has shown. */
export const holdsBack: unique symbol = Symbol.for('mikro-orm-jobs.holdsBack');
