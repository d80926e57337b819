import type { EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { assertNotAborted } from '../transactions/aborted-transaction.ts';
import { guardOf } from '../patches/guard-transactions.ts';
import { markJoined } from '../patches/refuse-after-rollback.ts';
import { readAside } from './pools/side-connection.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import { runOn } from './run.ts';
import { isOpen, type DriverTransaction } from '../transactions/open-transaction.ts';
import type { Session } from '../sql/session.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { Raw, runnerOf, type Run, type Statement } from '../sql/statement.ts';
import { tablesOf, type Tables } from '../sql/tables.ts';

const shareLock = new Raw('lock in share mode');

/**
 * A session bound to an EntityManager's open transaction. It never retries, because the caller owns the transaction.
 */
export class TransactionSession implements Session {
  readonly tables: Tables;
  readonly isTransaction = true;
  readonly #em: EntityManager;
  readonly #prepared: PreparedStatements | null;
  readonly #run: Run;
  readonly #transaction: DriverTransaction;

  constructor(em: EntityManager, prepared: PreparedStatements | null, tables = tablesOf(em)) {
    this.tables = tables;
    this.#em = em;
    this.#prepared = prepared;
    this.#transaction = em.getTransactionContext() as DriverTransaction;
    this.#run = runOn(em, this.#transaction, prepared);
    // A transaction without a guard began before `new Jobs()`, at an unknown isolation level.
    if (sqlDialectOf(em).mayEndTransaction !== undefined && guardOf(this.#transaction)?.hasSnapshot !== false) {
      Object.assign(this.write, { currentRead: shareLock, readCommitted: (read: Statement) => readAside(em, read) });
    }
  }

  readonly write: Run = runnerOf(async statement => {
    assertNotAborted(this.#em);
    const guard = guardOf(this.#transaction);
    guard?.assertNotAborted();
    if (!isOpen(this.#transaction)) {
      throw new TransactionEndedError('The statement was not executed. Await every call before the transaction ends.');
    }

    markJoined(this.#transaction);
    try {
      return await this.#run(statement);
    } catch (error) {
      // MikroORM wraps the refusal of a statement that was queued behind the failed one.
      if ((error as { readonly code?: unknown }).code === 'TRANSACTION_ENDED') guard?.assertNotAborted();
      throw error;
    }
  });

  readonly read: Run = this.write;

  readonly atomically = <T>(work: (run: Run) => Promise<T>): Promise<T> => work(this.write);

  inTransaction(em: EntityManager, tables?: Tables): TransactionSession {
    return new TransactionSession(em, this.#prepared, tables);
  }
}
