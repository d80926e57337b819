import { durationAdvice, parseDuration, parseTime as parseInZone } from '../../core/input/parse-time.ts';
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
  const bare = text.replace(word, '');
  const time = parseInZone(Number.isNaN(parseDuration(bare)) ? text : bare, { now, direction, timeZone: undefined });

  if (time === null) {
    throw usageError(
      `Invalid --${option} "${typed}". Use a duration, time or date such as 30m, 2h, 1d, 13:40 or 2026-12-24. ${durationAdvice(text) ?? ''}`.trimEnd(),
    );
  }

  return time.at;
}
