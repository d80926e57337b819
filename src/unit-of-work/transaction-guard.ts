import type { EntityManager, EventSubscriber, FlushEventArgs, TransactionEventArgs } from '@mikro-orm/core';
import { markOpen, type DriverTransaction } from '../adapter/transactions/open-transaction.ts';
import { UnitControlError } from './errors.ts';

interface GuardedUnit {
  readonly em: EntityManager;
  /** Whether the callback is still running. The transaction must not end until it has returned or thrown. */
  readonly isWorking: boolean;
  /** Makes the unit rollback-only. */
  fail(cause: unknown): void;
  /** Runs the last statements of the transaction. Rejects to roll it back. */
  beforeCommit(): Promise<void>;
}

/**
 * An event subscriber that lets only `jobs.unitOfWork` end the transaction that it opened (a unit), even if the
 * callback uses the global EntityManager, which resolves to the unit's. Savepoints and other EntityManagers are
 * ignored.
 */
export class UnitTransactionGuard implements EventSubscriber {
  readonly #unit: GuardedUnit;
  #openFlushes = 0;

  constructor(unit: GuardedUnit) {
    this.#unit = unit;
  }

  /** Whether a flush began but never completed, because the database or a hook threw. */
  get hasFailedFlush(): boolean {
    return this.#openFlushes > 0;
  }

  beforeFlush({ em }: FlushEventArgs): void {
    if (em === this.#unit.em) {
      this.#openFlushes++;
    }
  }

  afterFlush({ em }: FlushEventArgs): void {
    if (em === this.#unit.em) {
      this.#openFlushes--;
    }
  }

  /** Rejects a second transaction on the same EntityManager. On SQLite, it would wait for the first forever. */
  beforeTransactionStart({ em }: TransactionEventArgs): void {
    if (em === this.#unit.em) {
      this.#refuse('em.begin()');
    }
  }

  async beforeTransactionCommit({ em }: TransactionEventArgs): Promise<void> {
    if (em !== this.#unit.em) {
      return;
    }
    if (this.#unit.isWorking) {
      this.#refuse('em.commit()');
    }

    await this.#unit.beforeCommit();
  }

  beforeTransactionRollback({ em, transaction }: TransactionEventArgs): void {
    if (em === this.#unit.em && this.#unit.isWorking) {
      markOpen(transaction as DriverTransaction);
      this.#refuse('em.rollback()');
    }
  }

  #refuse(what: string): never {
    const error = new UnitControlError(what);
    this.#unit.fail(error);
    throw error;
  }
}
