import type { EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';

/** What better-sqlite3 says about its one connection. */
interface SqliteDatabase {
  /** False after `orm.close()`. An ORM that is opened again has another database object. */
  readonly open: boolean;
  readonly inTransaction: boolean;
}

const databases = new WeakMap<object, SqliteDatabase>();

export function noteDatabase(em: EntityManager, database: SqliteDatabase): void {
  databases.set(em.getConnection('write'), database);
}

/**
 * SQLite may end a transaction by itself, for example when the disk is full. Every later statement would then be
 * committed on its own. This can be seen with MikroORM 7.2 and later. PostgreSQL refuses all statements after an error,
 * so it needs no check. Synchronous, so that the transaction can't end between the check and the statement.
 *
 * @throws TransactionEndedError
 */
export function refuseEndedTransaction(em: EntityManager): void {
  const database = databases.get(em.getConnection('write'));
  if (database?.open && !database.inTransaction) {
    throw new TransactionEndedError(
      "The database aborted it. Don't catch the previous statement's error; let it propagate to the code that " +
        'began the transaction.',
    );
  }
}
