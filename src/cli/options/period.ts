import { asDate, type Instant } from '../../core/input/instant.ts';
import { usageError } from '../cli-error.ts';
import { formatTime } from '../output/format.ts';
import type { OptionValues } from './option.ts';
import { parseTime } from './parse-time.ts';

/** The times of `--since` and `--before`. @throws CliError */
export function periodOf(values: OptionValues, now: number): { readonly since?: Date; readonly before?: Date } {
  const [since, before] = (['since', 'before'] as const).map(option => {
    return values.has(option) ? parseTime(option, values.text(option)!, now) : undefined;
  });
  // A time of day is its last occurrence, so `--since today --before 11pm` ends yesterday.
  if (since && before && since >= before) {
    const [start, end] = [since, before].map(time => `${formatTime(time, now)} (${time.toISOString()})`);
    throw usageError(`The period is empty: --since is ${start}, and --before is ${end}. Use a later --before.`);
  }

  return { ...(since && { since }), ...(before && { before }) };
}

/** Combines a preview's bound with `--before`, so that neither widens the other. */
export function earlierOf(previewed: Date, typed: Instant | undefined): Date {
  return typed !== undefined && asDate(typed) < previewed ? asDate(typed) : previewed;
}
