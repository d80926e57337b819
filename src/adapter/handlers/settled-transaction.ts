import { helper, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import { OwnTransaction } from '../transactions/own-transaction.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { handleCancelClientErrors } from '../patches/cancel-client-errors.ts';
import { deletedBy, detachDeleted } from './detach-deleted.ts';
import { reloadRawValues } from './reload-raw-values.ts';

type TransactionOptions = NonNullable<Parameters<EntityManager['transactional']>[1]>;

/**
 * Transaction options that make `signal` cancel the running statement. MikroORM 6 ignores them
 * and SQLite statements can't be interrupted, so there the statement runs to completion.
 */
export function cancelOptions(signal: AbortSignal, em: EntityManager): object {
  return sqlDialectOf(em).canCancelStatements ? { signal, inflightQueryAbortStrategy: 'cancel query' } : {};
}

/** Runs `work`, flushes, and stores the attempt's outcome or a step (`settle`), all in one transaction. */
export function settledTransaction<Em extends EntityManager, Store, T>(
  em: Em,
  options: TransactionOptions,
  storeIn: (transaction: EntityManager) => Store,
  work: (em: Em) => Promise<T>,
  settle: (store: Store, result: T) => Promise<void>,
): Promise<T> {
  return em.transactional(async transaction => {
    await handleCancelClientErrors(transaction);
    transaction.getEventManager().registerSubscriber({ afterFlush: reloadRawValues });
    const result = await new OwnTransaction(transaction).work(async () => {
      const returned = await work(transaction as Em);
      // Registered only now, because `work` may read the references to what it has deleted.
      transaction.getEventManager().registerSubscriber(keepDeleted(em));
      // Flush before the outcome is stored, so that a flush error occurs while the attempt is still running.
      await transaction.flush();

      return returned;
    });
    await settle(storeIn(transaction), result);

    return result;
  }, options);
}

/**
 * `em.transactional()` flushes once more, which writes the changes of hooks, but would also insert a deleted entity
 * that is still referenced. So would a later flush of `parent`.
 */
function keepDeleted(parent: EntityManager): EventSubscriber {
  let deleted: object[] = [];

  return {
    // An embeddable's reference can't be cleared, but a flush ignores an entity that another one is processing.
    beforeFlush: () => deleted.forEach(entity => (helper(entity).__processing = true)),
    onFlush: () => deleted.forEach(entity => (helper(entity).__processing = false)),
    afterFlush: ({ em, uow }) => {
      deleted = deletedBy(uow);
      [em, parent].forEach(each => detachDeleted(each, uow));
    },
  };
}
