import { rootOf, type DriverTransaction } from './open-transaction.ts';

/** The last queued call, keyed by root transaction because savepoints share its connection. */
const lastCalls = new WeakMap<DriverTransaction, Promise<unknown>>();

/**
 * Runs the library's calls on one transaction one at a time, in call order. A `jobs.stage()` call may take several
 * statements, and deletes its inserts if it fails. A second call in between could return one of those jobs.
 */
export function serialize<T>(transaction: DriverTransaction, work: () => Promise<T>): Promise<T> {
  const root = rootOf(transaction);
  const previous = lastCalls.get(root) ?? Promise.resolve();
  const result = previous.then(work, work);
  lastCalls.set(root, result);

  return result;
}

/** Resolves when all calls queued on the transaction have settled. */
export async function pendingCalls(transaction: DriverTransaction): Promise<void> {
  await lastCalls.get(rootOf(transaction))?.catch(() => {});
}
