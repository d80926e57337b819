import type { EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';

/** The state that better-sqlite3 exposes for its single connection. */
interface SqliteDatabase {
  /** False after `orm.close()`. A reopened ORM has a new database object. */
  readonly open: boolean;
  readonly inTransaction: boolean;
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
    throw new TransactionEndedError(
      "The database aborted it. Don't catch the previous statement's error; let it propagate to the code that " +
        'began the transaction.',
    );
  }
}
