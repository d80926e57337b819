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

/** Resolves when the condition holds, polling on every event loop turn. A long wait lets the loop sleep between turns. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  const goOn = patience(() => String(condition));
  const began = performance.now();

  while (!(await condition())) {
    goOn();
    await nextTurn(Math.min((performance.now() - began) / 20, 10));
  }
}

/** An unreferenced immediate runs in the next turn, but doesn't cause one. Its timer is gone by then, so `timers()` never counts it. */
function nextTurn(longestSleepMs: number): Promise<void> {
  return new Promise(resolve => {
    if (longestSleepMs < 1) return void setImmediate(resolve);

    const timer = setTimeout(() => immediate.ref(), longestSleepMs);
    const immediate = setImmediate(() => {
      clearTimeout(timer);
      resolve();
    }).unref();
  });
}
