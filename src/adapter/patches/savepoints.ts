import { isRolledBack, markRolledBack, parentOf, type DriverTransaction } from '../transactions/open-transaction.ts';
import { pendingCalls, savepointLogOf, serialize, startSavepointLog } from '../transactions/pending-calls.ts';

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

type Method = 'savepoint' | 'releaseSavepoint' | 'rollbackToSavepoint';
type KyselyTransaction = DriverTransaction & Record<Method, (name: string) => { execute(): Promise<unknown> }>;

const patched = new WeakSet<DriverTransaction>();

/**
 * Runs Kysely's savepoint commands between the library's calls, and reports them to the transaction's savepoint log.
 *
 * Upstream: in every version of MikroORM 7, the rollback of a nested transaction silently undoes the writes of parallel
 * branches. Its events don't tell whether a statement ran before or after a savepoint command.
 */
export function logSavepoints(given: DriverTransaction): void {
  if (!('releaseSavepoint' in given) || patched.has(given)) {
    return;
  }

  patched.add(given);
  const transaction = given as KyselyTransaction;
  const parent = parentOf(transaction);
  if (parent === undefined) {
    return inTurn(transaction, 'savepoint', name => startSavepointLog(transaction).begin(name));
  }

  const log = savepointLogOf(transaction);
  if (log === undefined) {
    return;
  }

  inTurn(transaction, 'savepoint', name => log.begin(name));
  inTurn(transaction, 'releaseSavepoint', name => {
    if (name === transaction.savepointName) log.release(name);
  });
  inTurn(transaction, 'rollbackToSavepoint', name => {
    // After the parent's rollback, `refuseAfterRollback` sends nothing.
    if (name === transaction.savepointName && !isRolledBack(parent)) log.rollBackTo(name);
  });
}

function inTurn(transaction: KyselyTransaction, method: Method, onSuccess: (name: string) => void): void {
  const command = transaction[method].bind(transaction);

  transaction[method] = name => ({
    execute: () =>
      serialize(transaction, async () => {
        const result = await command(name).execute();
        onSuccess(name);
        return result;
      }),
  });
}
