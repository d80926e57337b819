import { rootOf, type DriverTransaction } from './open-transaction.ts';

/** The last queued call, keyed by root transaction because savepoints share its connection. */
const lastOf = new WeakMap<DriverTransaction, Promise<unknown>>();

/**
 * Serializes the calls on one transaction. A `stage()` may take several statements, and a second one in between could
 * return a job that the first then deletes again.
 */
export function inTurn<T>(transaction: DriverTransaction, work: () => Promise<T>): Promise<T> {
  const root = rootOf(transaction);
  const before = lastOf.get(root) ?? Promise.resolve();
  const mine = before.then(work, work);
  lastOf.set(root, mine);

  return mine;
}

/** Resolves when all calls queued on the transaction have settled. */
export async function turnsOf(transaction: DriverTransaction): Promise<void> {
  await lastOf.get(rootOf(transaction))?.catch(() => {});
}
