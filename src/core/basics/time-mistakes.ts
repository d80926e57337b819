import { InvalidOptionError } from './errors.ts';

const rules = {
  timestamp: 'be a duration, not a timestamp',
  calendar: 'have no months or years',
  zoneless: 'not be a `Temporal` value without a time zone',
};

/** `'Duration'` for a `Temporal.Duration`, also of a polyfill. Empty for a value that isn't from `Temporal`. */
export function temporalTypeOf(value: unknown): string {
  try {
    const tag = (value as { [Symbol.toStringTag]?: string } | undefined)?.[Symbol.toStringTag];
    return tag?.startsWith('Temporal.') ? tag.slice('Temporal.'.length) : '';
  } catch {
    // A proxy may throw. The caller then rejects the value by its option's name.
    return '';
  }
}

/** From 2001 to 2065 as a timestamp, and from 32 to 95 years as a duration. So 100 years can still mean "forever". */
export function isTimestamp(value: unknown): value is number {
  return typeof value === 'number' && value >= 1e12 && value < 3e12;
}

/** @throws InvalidOptionError for a timestamp, months or years, or a time without a zone */
export function refuseMistakenDuration(option: string, value: unknown): void {
  refuseZoneless(option, value);
  if (isTimestamp(value)) {
    const advice =
      `It would last ${Math.round(value / 31_557_600_000)} years. For that time, pass \`new Date(…)\` where one is ` +
      "accepted, as in `notBefore`, or subtract `Date.now()`. For so long a duration, write days: '18000d'.";
    throw new InvalidOptionError(option, rules.timestamp, value, { advice });
  }

  const { years, months } = temporalTypeOf(value) === 'Duration' ? (value as Calendar) : {};
  if (years || months) {
    const advice = 'They have no fixed length: use days, or add the duration to a `Temporal.ZonedDateTime`.';
    throw new InvalidOptionError(option, rules.calendar, value, { advice });
  }
}

type Calendar = Partial<Record<'years' | 'months', number>>;

/** @throws InvalidOptionError for a `Temporal.PlainDateTime` and its relatives */
export function refuseZoneless(option: string, value: unknown): void {
  if (temporalTypeOf(value).startsWith('Plain')) {
    const advice = 'Convert it with `toZonedDateTime(timeZone)`.';
    throw new InvalidOptionError(option, rules.zoneless, value, { advice });
  }
}

/** Whether the error is one of these refusals, which a handler would meet again in each retry. */
export function isTimeMistake(error: { readonly rule?: string }): boolean {
  return Object.values(rules).includes(error.rule!);
}
