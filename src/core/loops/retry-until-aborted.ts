import { Backoff } from './backoff.ts';
import { sleep } from './sleep.ts';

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
