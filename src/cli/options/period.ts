import { asDate, type Instant } from '../../core/input/instant.ts';
import type { OptionValues } from './option.ts';
import { parseTime } from './parse-time.ts';

/** The times of `--since` and `--before`. @throws CliError */
export function periodOf(values: OptionValues, now: number): { readonly since?: Date; readonly before?: Date } {
  const [since, before] = [values.text('since'), values.text('before')];

  return {
    ...(since !== undefined && { since: parseTime('since', since, now) }),
    ...(before !== undefined && { before: parseTime('before', before, now) }),
  };
}

/** Combines a preview's bound with `--before`, so that neither widens the other. */
export function earlierOf(previewed: Date, typed: Instant | undefined): Date {
  return typed !== undefined && asDate(typed) < previewed ? asDate(typed) : previewed;
}
