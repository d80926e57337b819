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

/** Returns whether the promise settles within `ms`. Leaves no timer behind. */
export async function settlesWithin(promise: Promise<unknown>, ms: number): Promise<boolean> {
  const settled = new AbortController();
  const watched = promise.then(
    () => settled.abort(),
    () => settled.abort(),
  );

  await Promise.race([watched, sleep(ms, settled.signal)]);
  return settled.signal.aborted;
}
