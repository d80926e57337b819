export const maxConcurrency = 1_000_000;
/** The largest `rate.max`. Each claim counts up to this many attempt rows of a key. */
export const maxStarts = 100_000;
/** The longest period of a rate limit, and so the longest time for which an attempt row counts. */
export const maxPeriodMs = 86_400_000;
