import type { EventSubscriber, TransactionEventArgs } from '@mikro-orm/core';
import { busyMsOf, isThreadClient } from './mysql-clients.ts';
import { markEnded, type DriverTransaction } from '../transactions/open-transaction.ts';

interface Command {
  execute(): Promise<unknown>;
}

/** A transaction or savepoint of MikroORM 7. */
interface KyselyTransaction {
  readonly isCommitted: boolean;
  readonly savepointName?: string;
  getExecutor(): { provideConnection(work: () => Promise<unknown>): Promise<unknown> };
  rollback(): Command;
}

/** A transaction of MikroORM 6. */
interface KnexTransaction {
  readonly client: {
    acquireConnection(): Promise<{ readonly readyForQuery?: boolean }>;
  };
  isCompleted(): boolean;
  raw(sql: string): PromiseLike<unknown>;
  rollback(): Promise<unknown>;
}

interface KnexConnection {
  getKnex(): { readonly client: { cancelQuery(connection: object): Promise<unknown> } };
}

/**
 * Rolls back the open transactions of a job handler when it is abandoned (still running after its timeout and the
 * executor's `abortGrace` period), and rejects new ones. MikroORM (6.6 to 7.2.16) ends a transaction only when its
 * callback does, so a hung handler would keep its locks and its connection, which on SQLite is the only one.
 */
export class AbandonableTransactions implements EventSubscriber {
  readonly #abandoned: AbortSignal;
  /** Maps each open transaction to the ORM connection that it was opened on. */
  readonly #open = new Map<DriverTransaction, object>();

  constructor(abandoned: AbortSignal) {
    this.#abandoned = abandoned;
    abandoned.addEventListener('abort', () => this.#rollBackAll());
  }

  beforeTransactionStart(): void {
    this.#abandoned.throwIfAborted();
  }

  afterTransactionStart({ em, transaction }: TransactionEventArgs): void {
    this.#open.set(transaction as DriverTransaction, em.getConnection('write'));
    // The handler was abandoned while it waited for the connection.
    if (this.#abandoned.aborted) {
      this.#rollBackAll();
      throw this.#abandoned.reason;
    }
  }

  beforeTransactionCommit(): void {
    this.#abandoned.throwIfAborted();
  }

  afterTransactionCommit({ transaction }: TransactionEventArgs): void {
    this.#open.delete(transaction as DriverTransaction);
  }

  afterTransactionRollback({ transaction }: TransactionEventArgs): void {
    this.#open.delete(transaction as DriverTransaction);
  }

  #rollBackAll(): void {
    for (const [transaction, connection] of this.#open) {
      markEnded(transaction);
      const rolledBack =
        transaction.isCompleted === undefined
          ? rollBackKysely(transaction as KyselyTransaction, this.#abandoned.reason)
          : rollBackKnex(transaction as KnexTransaction, connection as KnexConnection);
      // A rollback fails if the transaction has just ended or its connection is broken. Neither case holds locks.
      rolledBack.catch(() => {});
    }
    this.#open.clear();
  }
}

async function rollBackKysely(transaction: KyselyTransaction, reason: unknown): Promise<void> {
  const rollback = transaction.rollback.bind(transaction);
  disconnect(transaction, reason);

  if (transaction.savepointName === undefined) {
    // Queue the rollback behind pending statements. Before 0.29.7, Kysely would send it ahead of them, and they would
    // then run outside the transaction.
    await transaction.getExecutor().provideConnection(async () => {});
    await rollback().execute();
  }
}

/**
 * Makes a transaction or savepoint reject further statements. Before Kysely 0.29.7, a handler that resumes could use a
 * connection that the pool has since given to other code. On every version, its commit would seem to succeed.
 */
function disconnect(transaction: KyselyTransaction, reason: unknown): void {
  const fail = () => {
    throw reason;
  };
  const skip = (): Command => ({ execute: async () => {} });

  Object.assign(transaction.getExecutor(), { executeQuery: fail, stream: fail, withPlugin: fail });
  Object.assign(transaction, { savepoint: fail, releaseSavepoint: fail, commit: fail });
  Object.assign(transaction, { rollback: skip, rollbackToSavepoint: skip });
  // Hide the rollback: if `isRolledBack` were set, MikroORM would report a later commit as successful.
  Object.defineProperty(transaction, 'isRolledBack', { value: false });
}

/**
 * Cancels a running statement before the rollback. knex waits only five seconds for a rollback, and then returns the
 * connection to the pool even if a statement is still running on it.
 */
async function rollBackKnex(transaction: KnexTransaction, orm: KnexConnection): Promise<void> {
  const connection = await transaction.client.acquireConnection();
  if (isThreadClient(connection) ? busyMsOf(connection) !== null : connection.readyForQuery === false) {
    await Promise.allSettled([orm.getKnex().client.cancelQuery(connection), transaction.raw('select 1')]);
  }

  if (!transaction.isCompleted()) {
    await transaction.rollback();
  }
}
