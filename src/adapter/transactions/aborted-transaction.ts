import type { EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import type { DriverTransaction } from './open-transaction.ts';

/** The state that better-sqlite3 exposes for its single connection. */
interface SqliteDatabase {
  /** False after `orm.close()`. A reopened ORM has a new database object. */
  readonly open: boolean;
  readonly inTransaction: boolean;
}

interface KyselyTransaction {
  getExecutor(): { provideConnection(use: () => Promise<void>): Promise<void> };
}

const databases = new WeakMap<object, SqliteDatabase>();

export function registerDatabase(em: EntityManager, database: SqliteDatabase): void {
  databases.set(em.getConnection('write'), database);
}

/**
 * Throws if SQLite has aborted the transaction itself, for example because the disk is full. Every later statement
 * would then autocommit. Detectable with MikroORM 7.2 and later. PostgreSQL rejects all statements after an error, so
 * it needs no check. Synchronous, so that the transaction can't end between the check and the statement.
 *
 * @throws TransactionEndedError
 */
export function assertNotAborted(em: EntityManager): void {
  const database = databases.get(em.getConnection('write'));
  if (database?.open && !database.inTransaction) {
    throw abortedError();
  }
}

/**
 * Throws if Kysely has ended the transaction because the database aborted it, as it does from 0.29.8 on. It then sets
 * `isRolledBack`, and only the error with which it refuses the connection tells that from a requested rollback.
 *
 * @throws TransactionEndedError
 */
export function assertNotAbortedInKysely(transaction: DriverTransaction | undefined): void {
  if (!transaction?.isRolledBack) {
    return;
  }

  try {
    const executor = (transaction as KyselyTransaction).getExecutor();
    void Promise.allSettled([executor.provideConnection(async () => {})]);
  } catch (error) {
    if ((error as Error).name === 'AbortedTransactionError') throw abortedError();
  }
}

function abortedError(): TransactionEndedError {
  return new TransactionEndedError(
    "The database aborted it. Don't catch the previous statement's error; let it propagate to the code that " +
      'began the transaction.',
  );
}
