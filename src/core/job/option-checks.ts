import { InvalidOptionError, InvalidSubmissionError } from '../basics/errors.ts';
import { isResultRef, resultRefRule } from './result.ts';
import { checkedName } from './submission-checks.ts';
import { byteLength, isStorable } from '../basics/text.ts';
import { instantOf, type Micros } from '../basics/time.ts';

const maxReasonBytes = 1024;

/** @throws InvalidOptionError unless the value is an integer from `min` to `max` */
export function checkedInteger(option: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const rule = `be an integer from ${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
    throw new InvalidOptionError(option, rule, value);
  }

  return value;
}

/** @throws InvalidOptionError unless the value is a well-formed string of 1 to 255 characters without NUL */
export function checkedText(option: string, value: string): string {
  return asOption(option, value, text => checkedName(option, text));
}

/** @throws InvalidOptionError unless the value is a Date that a timestamp column can hold */
export function checkedInstant(option: string, value: Date): Micros {
  const instant = instantOf(value);
  if (instant === null) {
    throw new InvalidOptionError(option, 'be a valid Date from 1970 to 2255', value);
  }

  return instant;
}

/** Validates the free-text reason of a cancellation. @throws InvalidOptionError */
export function checkedReason(reason: string | undefined): string | undefined {
  if (
    reason !== undefined &&
    (typeof reason !== 'string' || !isStorable(reason) || byteLength(reason) > maxReasonBytes)
  ) {
    throw new InvalidOptionError('reason', 'be a well-formed string without NUL, at most 1 KiB', reason);
  }

  return reason;
}

/**
 * Validates a job's result string by the rules for a handler's return value; null means none.
 * @throws InvalidOptionError
 */
export function checkedResultRef(resultRef: string | null | undefined): string | null {
  if (resultRef !== undefined && resultRef !== null && !isResultRef(resultRef)) {
    throw new InvalidOptionError('resultRef', `be ${resultRefRule}`, resultRef);
  }

  return resultRef ?? null;
}

/** Applies a submission check to an option or argument, and rethrows its error as `InvalidOptionError`. */
export function asOption<V, T>(option: string, value: V, check: (value: V) => T): T {
  try {
    return check(value);
  } catch (error) {
    if (!(error instanceof InvalidSubmissionError)) {
      throw error;
    }

    // The original message can be more specific than the rule.
    const message = error.field === option ? error.message.replace(/^Invalid submission/, 'Invalid option') : undefined;
    throw new InvalidOptionError(option, error.rule, value, { message });
  }
}
