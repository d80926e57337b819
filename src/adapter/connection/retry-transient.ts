import { setTimeout as sleep } from 'node:timers/promises';
import { mayBeOldServer } from '../patches/pg-clients.ts';
import { isPreparedStatementRejected, isTransient } from '../sql/database-errors.ts';

const maxTries = 40;
const baseDelayMs = 5;
const maxDelayMs = 200;

/**
 * Runs one of the library's own transactions, and retries it with backoff for up to about six seconds after:
 *
 * - a deadlock, a serialization failure, or a SQLite file that another process is writing to
 * - a rejected prepared statement, which is sent as plain SQL from then on
 * - a write to a server that is no longer the primary
 *
 * Never used for the application's transactions.
 *
 * @param random returns a number from 0 to 1, as jitter that keeps competing transactions from colliding again
 */
export async function retryTransient<T>(work: () => Promise<T>, random: () => number): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (attempt >= maxTries || !(isTransient(error) || isPreparedStatementRejected(error) || mayBeOldServer(error))) {
        throw error;
      }
    }

    await sleep(random() * Math.min(maxDelayMs, baseDelayMs * 2 ** attempt));
  }
}
