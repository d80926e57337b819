import type { EntityManager, EventSubscriber, TransactionEventArgs } from '@mikro-orm/core';
import { TransactionControlError, TransactionRequiredError } from '../../core/basics/errors.ts';
import { markOpen, parentOf, type DriverTransaction } from './open-transaction.ts';
import { assertNoSavepointConflict, recordFinalWrites } from './savepoint-log.ts';

/**
 * Guards a transaction that the library opened for application code: only the library may end it. If that code
 * committed or rolled back itself, the job's outcome would be written outside the transaction.
 */
export class OwnTransaction implements EventSubscriber {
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
