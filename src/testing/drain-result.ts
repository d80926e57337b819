import type { KeyReason } from '../admin/limits/key-reader.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { Micros } from '../core/basics/clock.ts';

/** The error of a failed attempt, whether or not its job is retried. */
export interface DrainError extends JobKey {
  readonly name: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The value that the handler threw. */
  readonly error: unknown;
}

/**
 * The outcomes of the attempts that `drain()` ran. Fields other than `succeeded` and `failed` are enumerable only if
 * they aren't zero or empty. A plain run therefore equals `{ succeeded: 2, failed: 0 }`, and anything unusual shows up
 * in a failing assertion.
 */
export interface DrainResult {
  readonly succeeded: number;
  /** Jobs that failed permanently. */
  readonly failed: number;
  /** Attempts that failed and will be retried. */
  readonly rescheduled: number;
  /** Attempts that ended with a `SnoozeError`, or suspended their job for a sleep, a signal or a batch. */
  readonly snoozed: number;
  readonly cancelled: number;
  /** Attempts that no longer owned their job when the handler ended, so their outcome wasn't written. */
  readonly lost: number;
  /** The errors of failed and rescheduled attempts, in the order in which they ran. */
  readonly errors: readonly DrainError[];
  /** For each limit key whose due jobs were left queued, the reason as `whyWaiting()` gives it. Sorted by key. */
  readonly heldBack: readonly KeyReason[];
  /**
   * When the next job for these handlers is due and its rate limit allows it, or null if there is none. The deadline of
   * a workflow's wait counts. Never enumerable.
   */
  readonly nextDueAt: Date | null;
}

export type Ending = 'succeeded' | 'failed' | 'rescheduled' | 'snoozed' | 'cancelled' | 'lost';

export function drainResult(
  endings: readonly Ending[],
  errors: readonly DrainError[],
  heldBack: readonly KeyReason[],
  nextDueAt: Micros | null,
): DrainResult {
  const count = (ending: Ending) => endings.filter(each => each === ending).length;
  const unusual = (ending: Ending) => ({ value: count(ending), enumerable: count(ending) > 0 });

  return Object.freeze(
    Object.defineProperties({ succeeded: count('succeeded'), failed: count('failed') } as DrainResult, {
      rescheduled: unusual('rescheduled'),
      snoozed: unusual('snoozed'),
      cancelled: unusual('cancelled'),
      lost: unusual('lost'),
      errors: { value: Object.freeze([...errors]), enumerable: errors.length > 0 },
      heldBack: { value: Object.freeze([...heldBack]), enumerable: heldBack.length > 0 },
      // Rounded up, so that the job is due when the clock is set to this date.
      nextDueAt: { value: nextDueAt === null ? null : new Date(Math.ceil(nextDueAt / 1000)) },
    }),
  );
}
