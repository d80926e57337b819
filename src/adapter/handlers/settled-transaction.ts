import { TransactionContext, type EntityManager, type EventSubscriber, type FlushEventArgs } from '@mikro-orm/core';
import { TransactionControlError } from '../../core/basics/errors.ts';
import { OwnTransaction } from '../transactions/own-transaction.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { handleCancelClientErrors } from '../patches/cancel-client-errors.ts';
import { forgetDeleted, reloadRawValues, unschedule } from '../patches/entity-state.ts';
import { deletedBy, entitiesOf } from '../transactions/entity-graph.ts';
import { changedIn } from './pending-changes.ts';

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
    transaction.getEventManager().registerSubscriber(rawValues);
    const result = await new OwnTransaction(transaction).work(() => work(transaction as Em));
    // Registered last, so that an error of the flush or of the application's subscribers comes before the outcome.
    transaction
      .getEventManager()
      .registerSubscriber(new FinalFlush(transaction, em, () => settle(storeIn(transaction), result)));

    return result;
  }, options);
}

export const rawValues: EventSubscriber = { afterFlush: reloadRawValues };

/** Calls `settle` after the flush with which `em.transactional()` ends, and refuses a commit without it. */
class FinalFlush implements EventSubscriber {
  readonly #transaction: EntityManager;
  readonly #parent: EntityManager;
  readonly #settle: () => Promise<void>;
  #state: 'waiting' | 'flushing' | 'settling' | 'settled' = 'waiting';

  constructor(transaction: EntityManager, parent: EntityManager, settle: () => Promise<void>) {
    this.#transaction = transaction;
    this.#parent = parent;
    this.#settle = settle;
  }

  /** A flush that the callback started and didn't await is past this event, so it doesn't count. */
  beforeFlush({ em }: FlushEventArgs): void {
    if (em === this.#transaction && this.#state === 'waiting') this.#state = 'flushing';
  }

  async afterFlush({ em, uow }: FlushEventArgs): Promise<void> {
    if (em !== this.#transaction || this.#state !== 'flushing') {
      return;
    }

    this.#state = 'settling';
    const deleted = deletedBy(uow);
    [em, this.#parent].forEach(each => unschedule(each, deleted));
    forgetDeleted(em, deleted);
    await flushHookChanges(em);
    await this.#settle();
    this.#state = 'settled';
  }

  beforeTransactionCommit({ em }: { em: EntityManager }): void {
    if (em === this.#transaction && this.#state !== 'settled') {
      throw new TransactionControlError('em.commit()');
    }
  }
}

/** Writes what hooks have assigned or persisted during a flush. It takes a fork, because that flush is still running. */
async function flushHookChanges(em: EntityManager): Promise<void> {
  const changed = changedIn(em);
  if (changed.length === 0) {
    return;
  }

  const fork = em.fork({ keepTransactionContext: true });
  entitiesOf(em).forEach(entity => fork.getUnitOfWork(false).getIdentityMap().store(entity));
  await TransactionContext.create(fork, () => fork.persist(changed).flush());
  entitiesOf(fork).forEach(entity => em.getUnitOfWork(false).getIdentityMap().store(entity));
}
