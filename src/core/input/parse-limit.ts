import { durationAdvice, parseDuration } from './parse-time.ts';

interface Rate {
  readonly max: number;
  readonly perMs: number;
}

export const maxConcurrency = 1_000_000;

/** The largest `rate.max`. Each claim counts up to this many attempt rows of a key. */
export const maxStarts = 100_000;

/** What the parsers accept, for error messages. */
export const limitRules = {
  concurrency: `a positive integer up to ${maxConcurrency}`,
  rate: `up to ${maxStarts} starts and a period of up to a day, such as 40/1m`,
} as const;

/** @returns null if the string isn't a valid concurrency limit */
export function parseConcurrency(text: string): number | null {
  return parseCount(text, maxConcurrency);
}

/**
 * Parses a positive integer. Separators are rejected, because `1,500` and `1.500` depend on the locale.
 *
 * @returns null if the string isn't one
 */
function parseCount(text: string, max: number): number | null {
  const count = /^\d+$/.test(text.trim()) ? Number(text) : 0;
  return count > 0 && count <= max ? count : null;
}

/**
 * Parses a number of starts and a period, such as `40/1m`, `40/min` or `40 per 10 seconds`.
 *
 * @returns null if the string isn't a valid rate limit
 */
export function parseRate(text: string): Rate | null {
  const [count = '', period = '', ...others] = partsOfRate(text);
  const max = parseCount(count, maxStarts);
  const perMs = parseDuration(/^[a-z]+$/i.test(period) ? `1${period}` : period);
  // 1.1s is 1100.0000000000002 ms.
  const rounded = Math.round(perMs);
  const isWholeMs = rounded > 0 && rounded <= maxPeriodMs && Math.abs(perMs - rounded) < 1e-6;

  return max !== null && isWholeMs && others.length === 0 ? { max, perMs: rounded } : null;
}

/** Names the fix for the period of an invalid rate, if it has a common mistake. */
export function periodAdvice(text: string): string | undefined {
  return durationAdvice(partsOfRate(text)[1] ?? '');
}

function partsOfRate(text: string): string[] {
  return text.split(/\/|\sper\s/i).map(part => part.trim());
}

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const;

/** Formats a rate without rounding, so that `parseRate()` reads it back: `40/1m`, `5/90s`. */
export function formatRate({ max, perMs }: Rate): string {
  const [unit, unitMs] = units.find(([, unitMs]) => perMs % unitMs === 0) ?? ['ms', 1];
  return `${max}/${perMs / unitMs}${unit}`;
}

/** The longest period of a rate limit, and so the longest time for which an attempt row counts. */
export const maxPeriodMs = 86_400_000;
