import { setImmediate, setTimeout as delay } from 'node:timers/promises';
import { msBetween, uptime, type Micros } from '../basics/clock.ts';
import { longestTimerMs } from '../basics/duration.ts';

/**
 * Resolves after `ms` (null: no timeout), when the signal is aborted, or when the function passed to `onWake` is
 * called. The timer and the abort listener are removed before it resolves.
 */
export function sleep(ms: number | null, signal: AbortSignal, onWake?: (wake: () => void) => void): Promise<void> {
  if (signal.aborted) {
    return Promise.resolve();
  }

  return new Promise(resolve => {
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const timer = ms === null ? undefined : setTimeout(wake, Math.min(ms, longestTimerMs));

    signal.addEventListener('abort', wake);
    onWake?.(wake);
  });
}

/** Schedules `onTimeout` after `ms`, and returns a function that cancels it. */
export function setNodeTimer(ms: number, onTimeout: () => void): () => void {
  const timer = setTimeout(onTimeout, Math.min(ms, longestTimerMs));
  return () => clearTimeout(timer);
}

/** Returns whether the promise settles within `ms`. Leaves no timer behind. */
export function settlesWithin(promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, Math.min(ms, longestTimerMs), false);
    const settled = () => {
      clearTimeout(timer);
      resolve(true);
    };
    promise.then(settled, settled);
  });
}

/** Settles like `promise`, or resolves with undefined on abort. Leaves no listener behind. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = () => resolve(undefined);
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });

    promise.finally(() => signal.removeEventListener('abort', onAbort)).then(resolve, reject);
  });
}

/** @throws an error with `message` if `work` takes longer than `ms`; its signal is then aborted, and it is no longer awaited */
export async function withTimeout<T>(ms: number, message: string, work: (late: AbortSignal) => Promise<T>): Promise<T> {
  const late = new AbortController();
  const isLate = new Promise<never>((_, reject) => {
    late.signal.addEventListener('abort', () => reject(late.signal.reason as Error));
  });
  const timer = setTimeout(() => late.abort(new Error(message)), ms);

  try {
    return await Promise.race([work(late.signal), isLate]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Calls `onStall` after `ms` without progress, but no earlier than `ms` from now.
 *
 * @param progressAt the `uptime` of the last progress
 * @returns a function that cancels the timer
 */
export function setStallTimer(ms: number, progressAt: () => Micros, onStall: () => void): () => void {
  let seen = progressAt();
  let timer = setTimeout(function check() {
    if (progressAt() === seen) {
      return onStall();
    }
    seen = progressAt();
    timer = setTimeout(check, Math.max(Math.ceil(ms - msBetween(seen, uptime.now())), 1));
  }, ms);

  return () => clearTimeout(timer);
}

// Captured at load time, so that fake timers in an application's tests don't block this library's calls.
const nextTick = process.nextTick.bind(process);

/** Resolves in the next turn of the event loop. */
export const nextTurn = setImmediate;

/** Resolves after `ms`, also under fake timers. */
export const realDelay = delay;

/** Resolves once the pending microtasks have run. */
export async function flushMicrotasks(): Promise<void> {
  await Promise.resolve();
  // If fake timers were installed before this module loaded (Jest's `enableGlobally`), only `nextTurn()` resolves.
  await Promise.race([new Promise<void>(resolve => nextTick(resolve)), nextTurn()]);
}

/** Lets a loop sleep until it is notified. A notification before `wait()` is kept, and ends that wait immediately. */
export class WakeUp {
  #isPending = false;
  #wake: (() => void) | null = null;

  /** Only sets a flag and resolves a promise, so the waiter resumes in its own async context, not the caller's. */
  notify(): void {
    this.#isPending = true;
    this.#wake?.();
  }

  /** Whether `notify()` was called since the last `clear()`. */
  get isPending(): boolean {
    return this.#isPending;
  }

  /** Discards the pending notification. Call it before polling, so that a notification during the poll isn't lost. */
  clear(): void {
    this.#isPending = false;
  }

  /** Resolves on a notification, on abort, or after `ms` (null: no timeout). Supports one waiter at a time. */
  async wait(ms: number | null, signal: AbortSignal): Promise<void> {
    if (!this.#isPending) {
      await sleep(ms, signal, wake => (this.#wake = wake));
      this.#wake = null;
    }
  }
}

/** Exponential backoff: the delay doubles with each failure, up to a limit, and is reset after a success. */
export class Backoff {
  readonly #firstMs: number;
  readonly #longestMs: number;
  #failures = 0;

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs;
    this.#longestMs = longestMs;
  }

  /** The number of failures since the last success. */
  get failures(): number {
    return this.#failures;
  }

  get hasFailed(): boolean {
    return this.#failures > 0;
  }

  next(): number {
    return Math.min(this.#firstMs * 2 ** this.#failures++, this.#longestMs);
  }

  reset(): void {
    this.#failures = 0;
  }
}

const firstDelayMs = 100;
const longestDelayMs = 5000;

/**
 * Retries `action` with backoff until it succeeds or `budget` is aborted. It runs at least once.
 * @throws the last error
 */
export async function retryUntilAborted<T>(action: () => Promise<T>, budget: AbortSignal): Promise<T> {
  const backOff = new Backoff(firstDelayMs, longestDelayMs);

  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (budget.aborted) {
        throw error;
      }
      await sleep(backOff.next(), budget);
    }
  }
}
