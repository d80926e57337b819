import { clearTimeout, setImmediate, setTimeout } from 'node:timers';

/** Shorter than the test timeout, whose error would not name the awaited condition. */
export const patienceMs = 50_000;

/** Returns a check to call on each poll; it throws once `ms` has elapsed. */
export function patience(what: () => string, ms = patienceMs): () => void {
  const began = performance.now();

  return () => {
    if (performance.now() - began > ms) {
      throw new Error(`timed out after ${ms / 1000} s waiting for ${what()}`);
    }
  };
}

/**
 * Resolves when the condition holds. A synchronous condition is checked on every event loop turn. An asynchronous one is checked
 * after a delay: its own query would cause the next turn, and keep this process and the database busy.
 */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  const goOn = patience(() => String(condition));
  const began = performance.now();

  for (;;) {
    const result = condition();
    if (await result) return;

    goOn();
    const delayMs = pollDelaySince(began);
    await (typeof result === 'object' ? new Promise(resolve => setTimeout(resolve, delayMs)) : nextTurn(delayMs));
  }
}

/** A twentieth of the wait so far, from 1 to 50 ms. Polling takes CPU time from the work that it waits for. */
export function pollDelaySince(began: number): number {
  return Math.min(Math.max((performance.now() - began) / 20, 1), 50);
}

/** An unreferenced immediate runs in the next turn, but doesn't cause one. Its timer is gone by then, so `timers()` never counts it. */
function nextTurn(longestSleepMs: number): Promise<void> {
  return new Promise(resolve => {
    const timer = setTimeout(() => immediate.ref(), longestSleepMs);
    const immediate = setImmediate(() => {
      clearTimeout(timer);
      resolve();
    }).unref();
  });
}
