/** The length of each unit in milliseconds, and its spellings. Months and years have no fixed length. */
const units = [
  [604_800_000, ['w', 'week', 'weeks']],
  [86_400_000, ['d', 'day', 'days']],
  [3_600_000, ['h', 'hr', 'hrs', 'hour', 'hours']],
  [60_000, ['m', 'min', 'mins', 'minute', 'minutes']],
  [1000, ['s', 'sec', 'secs', 'second', 'seconds']],
  [1, ['ms', 'millisecond', 'milliseconds']],
] as const;

export type DurationUnit = (typeof units)[number][1][number];

const unitInMs = new Map<string, number>(units.flatMap(([ms, names]) => names.map(name => [name, ms] as const)));
const part = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/giy;

/**
 * Parses amounts with units, largest unit first, such as `30s`, `10 minutes` or `1h30m`. Case is ignored, except that
 * `M` isn't a unit: it often means months.
 *
 * @returns milliseconds, or NaN if the string isn't a duration
 */
export function parseDuration(text: string): number {
  const trimmed = text.trim();
  let [totalMs, parsedLength, previousUnitMs] = [0, 0, Infinity];

  for (const [whole, amount, unit] of trimmed.matchAll(part)) {
    const unitMs = unit === 'M' ? undefined : unitInMs.get(unit!.toLowerCase());
    if (unitMs === undefined || unitMs >= previousUnitMs) {
      return NaN;
    }
    totalMs += Number(amount) * unitMs;
    parsedLength += whole.length;
    previousUnitMs = unitMs;
  }

  return parsedLength > 0 && parsedLength === trimmed.length ? totalMs : NaN;
}

/**
 * Parses an ISO 8601 date or timestamp as `Date` does. Returns null for what `Date` would misread: 1.2.2026 as a day in
 * January, and 2026-02-30 as one in March.
 */
export function parseIsoTimestamp(text: string): Date | null {
  const [day] = /^\d{4}-\d\d-\d\d/.exec(text) ?? [];
  const at = new Date(text);
  // `toJSON()` returns null for an invalid date.
  const isRealDay = day !== undefined && (new Date(day).toJSON() as string | null)?.startsWith(day);

  return isRealDay && !Number.isNaN(at.getTime()) ? at : null;
}
