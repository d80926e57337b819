import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';

/** An interval is stored in the `cron` column in this form. Ten digits cover the longest duration, 100 years. */
const storedForm = /^@every ([1-9]\d{0,9})s$/;
const maxSeconds = 36_525 * 86_400;
const units = [['d', 86_400], ['h', 3600], ['m', 60], ['s', 1]] as const; // prettier-ignore

/**
 * Returns the stored form of the `every` option, such as `@every 5400s`.
 * @throws InvalidOptionError unless it is a whole number of seconds
 */
export function storedInterval(every: Duration): string {
  // Rounded to microseconds, because 1.1 hours aren't 3,960,000 ms in floating point.
  const seconds = Math.round(durationMs(every, 'every') * 1000) / 1_000_000;
  if (!Number.isInteger(seconds) || seconds < 1) {
    throw new InvalidOptionError('every', `be a whole number of seconds, at least '1s'`, every);
  }

  return `@every ${seconds}s`;
}

/** Returns the seconds of a stored interval, or null for anything else, such as a cron expression. */
export function intervalSeconds(cron: string): number | null {
  const seconds = Number(typeof cron === 'string' ? storedForm.exec(cron)?.[1] : NaN);

  return seconds <= maxSeconds ? seconds : null;
}

/** Formats an interval without rounding: `1h30m`. */
export function formatInterval(seconds: number): string {
  return units
    .map(([unit, length], index) => [Math.floor((seconds % (units[index - 1]?.[1] ?? Infinity)) / length), unit])
    .flatMap(([amount, unit]) => (amount === 0 ? [] : `${amount}${unit}`))
    .join('');
}
