import { delayInMs, type Duration } from '../basics/duration.ts';
import { errorText, withCauses } from '../basics/error-text.ts';
import { InvalidOptionError, isJobsError, type InvalidSubmissionError } from '../basics/errors.ts';
import { isTimeMistake } from '../basics/time-mistakes.ts';
import { unsetRule } from '../basics/refuse-unset.ts';
import {
  freesKey,
  permanentRefusal,
  ResultInvalidError,
  type KeyInProgressError,
  type RetryAfterError,
  type SnoozeError,
} from '../basics/handler-errors.ts';
import { latestInstant, microsOf, microsOfMs, type Micros } from '../basics/clock.ts';
import type { Attempt, AttemptRef, Progress, Refusal, Settlement } from '../contracts/attempt.ts';
import type { ResultSettlement } from '../contracts/store.ts';
import type { FailureReason } from '../job/states.ts';
import { isResultRef, resultRefRule } from '../job/option-checks.ts';
import { resultText, type ResultOption } from '../job/result.ts';
import { retryDelayMs, type ResolvedRetryPolicy } from '../job/retry-policy.ts';
import type { SignalRefusedError } from '../job/signal-refused.ts';
import { isPermanentStepError } from '../job/steps.ts';

/** How an attempt ended, as its executor saw it. */
export type Outcome =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'threw'; readonly error: unknown }
  /** The stored payload doesn't match the definition, so the handler never started. Without `wait`, the job fails. */
  | { readonly kind: 'payload_invalid'; readonly error: unknown; readonly wait?: Pick<Refusal, 'nextRunAt' | 'error'> }
  /** `job.transactional()` was rolled back because its callback returned an invalid result. */
  | { readonly kind: 'result_invalid'; readonly error: unknown }
  /** The timeout expired before the handler ended. An abandoned handler may still be running. */
  | { readonly kind: 'timed_out'; readonly error: unknown; readonly isAbandoned?: boolean }
  /** Nobody knows how far a callback of `job.once()` got, so only an operator may run the job again. */
  | { readonly kind: 'held'; readonly error: unknown; readonly reason: 'timeout' | 'shutdown' | 'handler_error' }
  /** A cancellation was requested, the signal was aborted, and the handler threw. */
  | { readonly kind: 'cancelled'; readonly error: unknown };

/** The returned value of an attempt whose middleware skipped the handler or caught its error. */
export const noResult = Symbol('no result');

const dayInMs = 86_400_000;

export interface SettlementContext {
  readonly policy: ResolvedRetryPolicy | false;
  /** The `result` option of the job's definition. */
  readonly result?: ResultOption | undefined;
  /** Whether the job has an ordered key. */
  readonly isOrdered?: boolean;
  readonly progress: Progress | null;
  readonly now: Micros;
  /** A random number for the retry jitter, from 0 (inclusive) to 1. */
  readonly random: number;
}

/**
 * Returns the settlement of an attempt: what to write to the database for its outcome. This function is pure; the store
 * only applies its result.
 */
export function settlementFor(attempt: Attempt, outcome: Outcome, context: SettlementContext): Settlement {
  switch (outcome.kind) {
    case 'returned':
      return returned(attempt, outcome.value, context);
    case 'threw':
      return threw(attempt, outcome.error, context);
    case 'payload_invalid':
      return outcome.wait === undefined
        ? failed(attempt, outcome.kind, outcome.error, context)
        : { ...base(attempt, context), outcome: 'snoozed', failureReason: outcome.kind, ...outcome.wait };
    case 'result_invalid':
      return failed(attempt, outcome.kind, outcome.error, context);
    case 'timed_out':
      return timedOut(attempt, outcome, context);
    case 'held':
      return {
        ...base(attempt, context),
        outcome: 'interrupted',
        failureReason: outcome.reason,
        error: errorText(outcome.error),
      };
    case 'cancelled':
      // The job's row has a cancel request, which makes the store write `cancelled` in place of `interrupted`.
      return {
        ...base(attempt, context),
        outcome: 'interrupted',
        failureReason: 'cancel_requested',
        error: errorText(outcome.error),
      };
  }
}

/** The settlement that replaces a success whose result the store has refused for good; null for any other error. */
export function failureForRefusedResult(
  settlement: Settlement,
  error: unknown,
  isOrdered?: boolean,
): Settlement | null {
  if (settlement.outcome !== 'succeeded' || !(error instanceof ResultInvalidError)) {
    return null;
  }

  return failed(settlement, 'result_invalid', error, { progress: settlement.progress, isOrdered });
}

function returned(attempt: Attempt, value: unknown, context: SettlementContext): Settlement {
  if (context.result !== undefined && value !== noResult) {
    return withResult(attempt, value, context.result, context);
  }

  // Any other value is dropped: the handler has done its work, and running it again would repeat that.
  const resultRef = typeof value === 'string' ? value : null;
  if (resultRef === null || isResultRef(resultRef)) {
    // No object spread on this hot path: V8 is slow to add properties after one.
    const { scope, id, token } = attempt;
    return { scope, id, attempt: attempt.attempt, token, progress: context.progress, outcome: 'succeeded', resultRef };
  }

  const error = new ResultInvalidError(
    `A string that a handler returns must be ${resultRefRule}, but it returned a string of ` +
      `${(value as string).length} characters. To store more, give the definition the \`result\` option.`,
  );

  return failed(attempt, 'result_invalid', error, context);
}

function withResult(
  attempt: Attempt,
  value: unknown,
  option: ResultOption,
  context: SettlementContext,
): Settlement | ResultSettlement {
  const { scope, id, token } = attempt;
  const { progress } = context;

  try {
    const result = resultText(value, option);
    return { scope, id, attempt: attempt.attempt, token, progress, outcome: 'succeeded', resultRef: null, result };
  } catch (error) {
    return failed(attempt, 'result_invalid', error, context);
  }
}

function threw(attempt: Attempt, error: unknown, context: SettlementContext): Settlement {
  const asked = classify(error, context.now);

  switch (asked.kind) {
    case 'permanent':
      return failed(attempt, 'permanent_error', error, asked.freesKey ? { progress: context.progress } : context);
    case 'result_invalid':
      return failed(attempt, 'result_invalid', error, context);
    case 'snoozed':
      return { ...base(attempt, context), outcome: 'snoozed', nextRunAt: Math.min(asked.at, latestInstant) };
    case 'throttled':
      return rescheduled(attempt, 'throttled', error, context);
    case 'transient':
      return rescheduled(attempt, 'handler_error', error, context);
  }
}

/** When to retry, or the error with which the work fails instead. */
type Retry = { readonly at: Micros } | { readonly at: null; readonly error: unknown };

/**
 * The next try of a job, step or message that has failed `failures` times, now with `error`. A `RetryAfterError` is never
 * shortened. Work that would wait for longer than a day fails instead, because nobody would notice its wait.
 */
export function retryFor(
  error: unknown,
  policy: ResolvedRetryPolicy,
  failures: number,
  { now, random }: Pick<SettlementContext, 'now' | 'random'>,
): Retry {
  const asked = classify(error, now);
  const afterBackoff = now + microsOfMs(retryDelayMs(policy, failures, random));
  if (asked.kind !== 'throttled') {
    return { at: afterBackoff };
  }

  return asked.at > now + microsOfMs(Math.max(policy.capMs, dayInMs))
    ? { at: null, error: waitRefusal('both a day and `retry.cap`', error) }
    : { at: asked.isMinimum ? Math.max(asked.at, afterBackoff) : asked.at };
}

/** It omits the requested time, so that the dead letters of one cause form one group. */
function waitRefusal(limit: string, cause: unknown): Error {
  return permanentRefusal(`Not retried, because the requested wait (Retry-After) exceeds ${limit}.`, { cause });
}

/** An abandoned handler's job is never retried, because the retry could run beside that handler. */
function timedOut(
  attempt: Attempt,
  { error, isAbandoned }: Extract<Outcome, { kind: 'timed_out' }>,
  context: SettlementContext,
): Settlement {
  const isWanted = context.policy !== false && context.policy.timeouts === true;

  return isWanted && !isAbandoned && classify(error, context.now).kind !== 'permanent'
    ? rescheduled(attempt, 'timeout', error, context)
    : failed(attempt, 'timeout', error, context);
}

function rescheduled(
  attempt: Attempt,
  failureReason: FailureReason,
  error: unknown,
  context: SettlementContext,
): Settlement {
  if (context.policy === false) {
    return failed(attempt, failureReason, error, context);
  }
  if (attempt.attempt >= attempt.attemptLimit) {
    return failed(attempt, failureReason === 'handler_error' ? 'attempts_exhausted' : failureReason, error, context);
  }

  const retry = retryFor(error, context.policy, attempt.failureCount + 1, context);
  if (retry.at === null) {
    return failed(attempt, failureReason, retry.error, context);
  }

  const nextRunAt = retry.at;
  if (attempt.retryUntil !== null && nextRunAt > attempt.retryUntil) {
    const explained = failureReason === 'throttled' ? waitRefusal('`retry.lifetime`', error) : error;
    return failed(attempt, 'retry_lifetime_expired', explained, context);
  }

  return { ...base(attempt, context), outcome: 'rescheduled', nextRunAt, failureReason, error: errorText(error) };
}

function failed(
  attempt: AttemptRef,
  failureReason: FailureReason,
  error: unknown,
  context: Pick<SettlementContext, 'progress' | 'isOrdered'>,
): Settlement {
  const held = context.isOrdered && { holdsKey: true };
  return { ...base(attempt, context), outcome: 'failed', failureReason, error: errorText(error), ...held };
}

function base(
  { scope, id, attempt, token }: AttemptRef,
  { progress }: Pick<SettlementContext, 'progress'>,
): AttemptRef & { progress: Progress | null } {
  return { scope, id, attempt, token, progress };
}

/** The class of a handler's error, which decides whether and when the job is retried. */
type ErrorClass =
  | { readonly kind: 'transient' }
  | { readonly kind: 'permanent'; readonly freesKey?: true }
  | { readonly kind: 'result_invalid' }
  | { readonly kind: 'throttled'; readonly at: Micros; readonly isMinimum?: true }
  | { readonly kind: 'snoozed'; readonly at: Micros };

/**
 * Classifies a thrown value by the outermost of this library's errors in it, its causes, or the errors of an
 * AggregateError. Accepts any value and never throws. Programming errors such as TypeError count as transient, so a bad
 * deployment that is fixed while retries remain loses no job.
 */
export function classify(error: unknown, now: Micros): ErrorClass {
  for (const candidate of withCauses(error)) {
    const found = classOf(candidate, now);
    if (found !== null) {
      return found;
    }
  }

  return { kind: 'transient' };
}

/** A retry would repeat the handler's outside calls, and then be refused for the same value. */
const valueFields = ['payload', 'id', 'key', 'uniqueKey', 'dedupe.key', 'limit.key', 'subject', 'scope', 'after', 'submissions']; // prettier-ignore

function classOf(error: unknown, now: Micros): ErrorClass | null {
  try {
    if (!isJobsError(error)) {
      return null;
    }
    switch (error.code) {
      case 'PERMANENT':
      case 'SAVEPOINT_CONFLICT':
      case 'STEP_FAILED':
        return { kind: 'permanent', ...(freesKey(error) && { freesKey: true }) };
      case 'SIGNAL_REFUSED':
        return (error as SignalRefusedError).answer === 'not_found' ? null : { kind: 'permanent' };
      case 'STEP':
        return isPermanentStepError(error) ? { kind: 'permanent' } : null;
      case 'INVALID_SUBMISSION':
      case 'INVALID_MESSAGE':
        return valueFields.includes((error as InvalidSubmissionError).field) ? { kind: 'permanent' } : null;
      case 'INVALID_OPTION':
        return [isUnsetOrOtherScope, isTimeMistake].some(is => is(error as InvalidOptionError))
          ? { kind: 'permanent' }
          : null;
      case 'RESULT_INVALID':
        return { kind: 'result_invalid' };
      case 'RETRY_AFTER':
        return {
          kind: 'throttled',
          at: instantOf((error as RetryAfterError).after, now),
          ...('isMinimum' in error && { isMinimum: true }),
        };
      case 'SNOOZE':
      case 'KEY_IN_PROGRESS':
        return { kind: 'snoozed', at: instantOf((error as SnoozeError | KeyInProgressError).delay, now) };
      default:
        return null;
    }
  } catch {
    // Ignore a proxy whose traps throw, and an error with an invalid delay.
    return null;
  }
}

function isUnsetOrOtherScope({ option, rule }: InvalidOptionError): boolean {
  return rule === unsetRule || option === 'scope' || option === 'job.scope';
}

function instantOf(delay: Duration | Date, now: Micros): Micros {
  const at = delay instanceof Date ? microsOf(delay) : now + microsOfMs(delayInMs(delay, 'delay'));
  if (Number.isNaN(at)) {
    throw new InvalidOptionError('delay', 'be a valid Date', delay);
  }

  return Math.max(now, at);
}

/** The JSON string to store as the job's result; null if there is none. */
export function resultIn(settlement: Settlement): string | null {
  return (settlement as Partial<ResultSettlement>).result ?? null;
}
