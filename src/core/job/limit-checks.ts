import { durationMs } from '../basics/duration.ts';
import { InvalidOptionError, InvalidSubmissionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { maxConcurrency, maxPeriodMs, maxStarts } from '../input/limit-ranges.ts';
import type { Keep } from './keep.ts';
import type { Limit, LimitOptions, RateLimit } from './limit.ts';
import { asOption, checkedInteger } from './option-checks.ts';
import { checkedName } from './submission-checks.ts';

export const maxKeyLength = 128;

/** Validates the `limit` option of `defineJob`. @throws InvalidOptionError */
export function resolveLimit(options: LimitOptions): Limit {
  const known = ['key', 'concurrency', 'rate', 'ordered'];
  const { key, concurrency, rate, ordered = false } = checkKnown(options, known, 'limit.');

  if (key !== undefined && typeof key !== 'function') {
    throw new InvalidOptionError('limit.key', 'be a function that returns the key of a payload', key);
  }
  if (typeof ordered !== 'boolean') {
    throw new InvalidOptionError('limit.ordered', 'be a boolean', ordered);
  }
  if (key === undefined && concurrency === undefined && rate === undefined && !ordered) {
    throw new InvalidOptionError('limit', 'have `key`, `concurrency`, `rate` or `ordered: true`', options);
  }
  if (ordered && concurrency !== undefined && concurrency !== 1) {
    throw new InvalidOptionError('limit.concurrency', 'be 1 or omitted when `limit.ordered` is set', concurrency);
  }

  return Object.freeze({
    concurrency: ordered ? 1 : concurrency === undefined ? null : checkedConcurrency('limit.concurrency', concurrency),
    rate: rate === undefined ? null : checkedRate('limit.rate', rate),
    ordered,
  });
}

/** @throws InvalidSubmissionError if `keep` would omit the attempt rows that a rate limit counts */
export function refuseKeepWithRate({ rate }: Limit, keep: Keep = 'everything'): void {
  if (rate !== null && keep !== 'everything') {
    throw new InvalidSubmissionError('keep', "be 'everything' with `limit.rate`, which counts attempts", { got: keep });
  }
}

/** @throws InvalidOptionError unless the value is an integer from 1 to 1,000,000 */
export function checkedConcurrency(option: string, concurrency: number): number {
  return checkedInteger(option, concurrency, 1, maxConcurrency);
}

/** @throws InvalidOptionError unless `max` is an integer from 1 to 100,000, and `per` is from 1 ms to a day */
export function checkedRate(option: string, rate: RateLimit): NonNullable<Limit['rate']> {
  checkKnown(rate, ['max', 'per'], `${option}.`);
  const max = checkedInteger(`${option}.max`, rate.max, 1, maxStarts);
  const perMs = durationMs(rate.per, `${option}.per`);
  if (perMs < 1 || perMs > maxPeriodMs) {
    throw new InvalidOptionError(`${option}.per`, 'be from 1 ms to 1 day', rate.per);
  }

  // Periods are stored in whole milliseconds. Rounding up never exceeds the rate.
  return Object.freeze({ max, perMs: Math.ceil(perMs) });
}

/** Validates the key of an admin call. @throws InvalidOptionError */
export function checkedLimitKey(option: string, key: string): string {
  return asOption(option, key, value => checkedName(option, value, maxKeyLength));
}
