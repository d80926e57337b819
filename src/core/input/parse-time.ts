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

const durationMistakes: ReadonlyArray<readonly [RegExp, advice: string]> = [
  [/^\d+(\.\d+)?$/, 'A duration in a string needs a unit: ms, s, m, h, d or w.'],
  [/^P(T|\d)/i, "ISO 8601 durations aren't supported: write 1h30m for PT1H30M."],
  [/(?<![A-Za-z])M(?![A-Za-z])/, '`M` is ambiguous: write `m` for minutes, or days for months, such as 30d.'],
  [/(?<![a-z])(mo|month|y|yr|year)s?\b/i, 'Months and years have no fixed length: use days, such as 30d.'],
  [/\d[,_]\d/, 'Write a number without separators, and with a decimal point: 1500ms or 1.5s.'],
  [/^["']/, 'Remove the quotes from the value.'],
];

/** Names the fix for a string that isn't a duration, if it has a common mistake. */
export function durationAdvice(text: string): string | undefined {
  return durationMistakes.find(([pattern]) => pattern.test(text.trim()))?.[1];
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
