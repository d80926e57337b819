import type { EntityManager } from '@mikro-orm/core';
import { OwnTransaction } from '../transactions/own-transaction.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { handleCancelClientErrors } from './cancel-client-errors.ts';
import { detachDeleted } from './detach-deleted.ts';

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
    const result = await new OwnTransaction(transaction).work(async () => {
      // `em.transactional()` flushes once more, which would insert a deleted entity that is still referenced.
      transaction.getEventManager().registerSubscriber({
        afterFlush: flush => [flush.em, em].forEach(each => detachDeleted(each, flush.uow)),
      });
      const returned = await work(transaction as Em);
      // Flush before the outcome is stored, so that a flush error occurs while the attempt is still running.
      await transaction.flush();

      return returned;
    });
    await settle(storeIn(transaction), result);

    return result;
  }, options);
}
