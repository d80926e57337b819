import {
  TransactionContext,
  type EntityManager,
  type EventSubscriber,
  type FlushEventArgs,
  type TransactionEventArgs,
} from '@mikro-orm/core';
import { TransactionControlError, TransactionRequiredError } from '../../core/basics/errors.ts';
import { canCancel, handleCancelClientErrors } from '../patches/cancel-client-errors.ts';
import { forgetDeleted, reloadRawValues, unschedule, withoutReferencesTo } from '../patches/entity-state.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { deletedBy, entitiesOf } from '../transactions/entity-graph.ts';
import { markOpen, parentOf, type DriverTransaction } from '../transactions/open-transaction.ts';
import { assertNoSavepointConflict, recordFinalWrites, trackedCalls } from '../transactions/pending-calls.ts';
import { followRemovals, removalsCommitted } from './inherited-removals.ts';
import { addedDuringFlush, changedIn } from './pending-changes.ts';

type TransactionOptions = NonNullable<Parameters<EntityManager['transactional']>[1]>;

/**
 * Transaction options that make `signal` cancel the running statement. On SQLite, and where `canCancel` finds no
 * support for them, the statement runs to completion.
 */
export function cancelOptions(signal: AbortSignal, em: EntityManager): object {
  return sqlDialectOf(em).canCancelStatements ? { signal, inflightQueryAbortStrategy: 'cancel query' } : {};
}

/** Runs `work`, flushes, and stores the attempt's outcome or a step (`settle`), all in one transaction. */
export async function settledTransaction<Em extends EntityManager, Store, T>(
  em: Em,
  options: TransactionOptions,
  storeIn: (transaction: EntityManager) => Store,
  work: (em: Em) => Promise<T>,
  settle: (store: Store, result: T) => Promise<void>,
): Promise<T> {
  // Kysely rejects every statement that has an abort strategy which its dialect lacks.
  const { signal, inflightQueryAbortStrategy: _, ...uncancellable } = options as Record<string, unknown>;
  const supported = signal === undefined || (await canCancel(em)) ? options : uncancellable;

  const committed = await em.transactional(async transaction => {
    followRemovals(em, transaction);
    await handleCancelClientErrors(transaction);
    transaction.getEventManager().registerSubscriber(rawValues);
    const result = await new OwnTransaction(transaction).work(() => work(transaction as Em));
    // Registered last, so that an error of the flush or of the application's subscribers comes before the outcome.
    transaction
      .getEventManager()
      .registerSubscriber(new FinalFlush(transaction, em, () => settle(storeIn(transaction), result)));

    return { transaction, result };
  }, supported);
  removalsCommitted(committed.transaction);

  return committed.result;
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
    await flushHookChanges(em, deleted);
    // A `stage()` that wasn't awaited must still find the job running, or it would take the job's `dedupe` key.
    await trackedCalls(em.getTransactionContext<DriverTransaction>()!);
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
async function flushHookChanges(em: EntityManager, deleted: readonly object[]): Promise<void> {
  const changed = withoutReferencesTo(deleted, [...changedIn(em), ...addedDuringFlush(em, deleted).keys()]);
  if (changed.length === 0) {
    return;
  }

  const fork = em.fork({ keepTransactionContext: true });
  entitiesOf(em).forEach(entity => fork.getUnitOfWork(false).getIdentityMap().store(entity));
  await TransactionContext.create(fork, () => fork.persist(changed).flush());
  entitiesOf(fork).forEach(entity => em.getUnitOfWork(false).getIdentityMap().store(entity));
}

/**
 * Guards a transaction that the library opened for application code: only the library may end it. If that code
 * committed or rolled back itself, the job's outcome would be written outside the transaction.
 */
class OwnTransaction implements EventSubscriber {
  readonly #em: EntityManager;
  readonly #transaction: DriverTransaction;
  #isWorking = true;
  #violation: TransactionControlError | null = null;

  constructor(em: EntityManager) {
    if (!em.isInTransaction()) {
      throw new TransactionRequiredError('job.transactional()', 'transactions are disabled in this ORM.');
    }

    this.#em = em;
    this.#transaction = em.getTransactionContext<DriverTransaction>()!;
    // No need to unsubscribe: a transaction's EntityManager has its own event manager, which is discarded with it.
    em.getEventManager().registerSubscriber(this);
  }

  async work<T>(work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      this.#check();
      // The commit checks this too, but in the testing kit the transaction is a savepoint of one that never commits.
      await assertNoSavepointConflict(this.#transaction);
      // Only a root: MikroORM 6 doesn't report the rollback of the testing kit's savepoint.
      if (parentOf(this.#transaction) === undefined) {
        recordFinalWrites(this.#transaction, 'the outcome of the job or step');
      }

      return result;
    } finally {
      this.#isWorking = false;
    }
  }

  beforeTransactionStart({ em }: TransactionEventArgs): void {
    this.#throwIfGuarded(em, 'em.begin()');
  }

  beforeTransactionCommit({ em }: TransactionEventArgs): void {
    this.#throwIfGuarded(em, 'em.commit()');
  }

  beforeTransactionRollback({ em, transaction }: TransactionEventArgs): void {
    if (em === this.#em && this.#isWorking) {
      markOpen(transaction as DriverTransaction);
    }
    this.#throwIfGuarded(em, 'em.rollback()');
  }

  #throwIfGuarded(em: EntityManager, call: string): void {
    if (em === this.#em && this.#isWorking) {
      this.#violation ??= new TransactionControlError(call);
      throw this.#violation;
    }
  }

  #check(): void {
    if (this.#violation !== null) {
      throw this.#violation;
    }
    if (this.#em.getTransactionContext() !== this.#transaction) {
      throw new TransactionControlError('em.begin(), em.commit() or em.rollback()');
    }
  }
}
