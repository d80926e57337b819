import { usageError } from '../cli-error.ts';

const inMs = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/**
 * Parses `30m` (ago), `13:40` (today, or yesterday if that is in the future), `2026-12-24` or an ISO 8601 timestamp.
 *
 * @throws CliError
 */
export function parseSince(text: string, now: number): Date {
  const [, amount, unit] = /^(\d{1,6})(s|m|h|d)$/.exec(text) ?? [];
  if (amount !== undefined) {
    return new Date(now - Number(amount) * inMs[unit as keyof typeof inMs]);
  }

  const [, hour, minute] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(text) ?? [];
  if (hour !== undefined) {
    const today = new Date(now);
    today.setHours(Number(hour), Number(minute), 0, 0);
    if (today.getTime() > now) {
      today.setDate(today.getDate() - 1);
    }
    return today;
  }

  // Date-only strings parse as UTC, so append a time to get local midnight.
  const at = new Date(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00` : text);
  if (!/^\d{4}-\d\d-\d\d/.test(text) || Number.isNaN(at.getTime())) {
    throw usageError(
      `Invalid --since "${text}". Use a duration, time or date such as 30m, 2h, 1d, 13:40 or 2026-12-24.`,
    );
  }

  return at;
}
