import { markRolledBack, type DriverTransaction } from '../transactions/open-transaction.ts';
import { pendingCalls } from '../transactions/serialize.ts';

const watched = new WeakSet<DriverTransaction>();

/**
 * Patches a knex savepoint and its ancestors, because MikroORM 6 emits no event for their end. The rollback is recorded,
 * and both ends wait for the library's pending calls. A release would otherwise cut a call off between two statements.
 */
export function watchSavepoint(savepoint: DriverTransaction): void {
  const { parentTransaction } = savepoint;
  if (parentTransaction === undefined || watched.has(savepoint)) {
    return;
  }

  watched.add(savepoint);
  const commit = savepoint.commit?.bind(savepoint);
  savepoint.commit = async value => {
    await pendingCalls(savepoint);
    return commit?.(value);
  };
  const rollback = savepoint.rollback?.bind(savepoint);
  savepoint.rollback = async error => {
    markRolledBack(savepoint);
    await pendingCalls(savepoint);
    return rollback?.(error);
  };
  watchSavepoint(parentTransaction);
}
