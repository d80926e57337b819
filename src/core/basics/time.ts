/** A timestamp in integer microseconds since the Unix epoch. It is a safe integer until the year 2255. */
export type Micros = number;

/** The earliest time that the timestamp columns can hold. */
export const earliestInstant: Micros = 0;
/** The latest time that the timestamp columns can hold: 2255-01-01T00:00:00Z, which is below 2^53 microseconds. */
export const latestInstant: Micros = Date.UTC(2255, 0, 1) * 1000;

/** Converts a Date to microseconds. Returns null for other values, and for Dates outside the columns' range. */
export function instantOf(value: unknown): Micros | null {
  const instant = value instanceof Date ? microsOf(value) : NaN;
  return instant >= earliestInstant && instant <= latestInstant ? instant : null;
}

export const microsOf = (instant: Date): Micros => instant.getTime() * 1000;
export const dateOf = (instant: Micros): Date => new Date(Math.floor(instant / 1000));
export const microsOfMs = (ms: number): Micros => Math.round(ms * 1000);

/** The elapsed time in ms, clamped to 0 because the clocks of two processes may disagree. */
export function msBetween(from: Micros, to: Micros): number {
  return Math.max(0, to - from) / 1000;
}
