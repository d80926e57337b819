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

/** Resolves when the condition holds, polling on every event loop turn. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  const goOn = patience(() => String(condition));

  while (!(await condition())) {
    goOn();
    await new Promise(resolve => setImmediate(resolve));
  }
}
