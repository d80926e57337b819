import { durationAdvice, parseDuration, parseIsoTimestamp } from '../../core/input/parse-time.ts';
import { usageError } from '../cli-error.ts';

/** Each option's direction from now, and the word for it that may accompany a duration. */
const past = { direction: -1, word: /\s+ago$/i } as const;
const timeOptions = { since: past, before: past, at: { direction: 1, word: /^in\s+/i } } as const;

/**
 * Parses a duration (`30m`, `2 hours`), a time of day (`13:40`), a date (`2026-12-24`) or an ISO 8601 timestamp. The
 * first two count backwards from now, or forwards for `--at`.
 *
 * @throws CliError
 */
export function parseTime(option: keyof typeof timeOptions, typed: string, now: number): Date {
  const { direction, word } = timeOptions[option];
  const text = typed.trim();
  const ms = parseDuration(text.replace(word, ''));
  const at = Number.isNaN(ms)
    ? (nearestTimeOfDay(text, now, direction) ?? timestampOf(text))
    : new Date(Math.max(0, now + direction * ms));

  if (at === null || Number.isNaN(at.getTime())) {
    throw usageError(
      `Invalid --${option} "${typed}". Use a duration, time or date such as 30m, 2h, 1d, 13:40 or 2026-12-24. ${durationAdvice(text) ?? ''}`.trimEnd(),
    );
  }

  return at;
}

function nearestTimeOfDay(text: string, now: number, direction: 1 | -1): Date | null {
  const [, hour, minute] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(text) ?? [];
  if (hour === undefined) {
    return null;
  }

  const at = new Date(now);
  at.setHours(Number(hour), Number(minute), 0, 0);
  if (Math.sign(at.getTime() - now) === -direction) {
    at.setDate(at.getDate() + direction);
  }

  return at;
}

function timestampOf(text: string): Date | null {
  // Date-only strings parse as UTC, so append a time to get local midnight.
  return parseIsoTimestamp(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00` : text);
}
