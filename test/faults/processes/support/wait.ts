import { setTimeout as delay } from 'node:timers/promises';
import { patience, pollDelaySince } from '../../../support/until.ts';

/** Polls until the condition returns a truthy value. */
export async function eventually<T>(look: () => T | Promise<T>, patienceMs?: number): Promise<NonNullable<T>> {
  const goOn = patience(() => String(look), patienceMs);
  const began = performance.now();

  for (;;) {
    const found = await look();
    if (found !== null && found !== undefined && found !== false) {
      return found as NonNullable<T>;
    }

    goOn();
    await delay(Math.max(pollDelaySince(began), 10));
  }
}
