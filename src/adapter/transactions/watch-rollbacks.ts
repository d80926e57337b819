import { markRolledBack, type DriverTransaction } from './open-transaction.ts';
import { pendingCalls } from './serialize.ts';

const watched = new WeakSet<DriverTransaction>();

/**
 * Patches a knex savepoint and its ancestors, because MikroORM 6 emits no event for their rollback. The rollback is
 * recorded, and waits for the library's pending calls: the `sqlite3` driver doesn't run statements in the order they
 * were sent, so an insert could otherwise run after the rollback and commit with the outer transaction.
 */
export function watchRollbacks(savepoint: DriverTransaction): void {
  const { parentTransaction } = savepoint;
  if (parentTransaction === undefined || watched.has(savepoint)) {
    return;
  }

  watched.add(savepoint);
  const rollback = savepoint.rollback?.bind(savepoint);
  savepoint.rollback = async error => {
    markRolledBack(savepoint);
    await pendingCalls(savepoint);
    return rollback?.(error);
  };
  watchRollbacks(parentTransaction);
}
