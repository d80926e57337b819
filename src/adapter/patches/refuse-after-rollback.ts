import type { EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import {
  assertNotAbortedInKysely,
  isRolledBack,
  markRolledBack,
  parentOf,
  rootOf,
  type DriverTransaction,
} from '../transactions/open-transaction.ts';
import { derivingMethods, kyselyStatusOf } from './native-client.ts';

type Command = (savepointName?: string) => { execute(): Promise<unknown> };

/** A transaction or savepoint of MikroORM 7. */
interface KyselyTransaction extends Omit<DriverTransaction, 'commit' | 'rollback'> {
  getExecutor?(): Executor;
  savepoint: Command;
  releaseSavepoint: Command;
  rollbackToSavepoint: Command;
  commit: Command;
  rollback: Command;
}

type End = (transaction: DriverTransaction, ...rest: unknown[]) => Promise<void>;

interface ConnectionProvider {
  provideConnection(use: (connection: unknown) => Promise<unknown>): Promise<unknown>;
}

interface Executor
  extends ConnectionProvider, Record<(typeof derivingMethods)[number], (...args: unknown[]) => unknown> {
  executeQuery: (query: { readonly sql: string }, ...rest: unknown[]) => Promise<unknown>;
  withConnectionProvider(provider: ConnectionProvider): Executor;
}

/** These change only types, but return a copy of the transaction that has none of the patches. */
const casts = ['withTables', '$extendTables', '$omitTables', '$pickTables'] as const;
const select = startingWith(/select\b/);
const patched = new WeakSet<object>();
/** The outermost transactions in which the library has sent statements. */
const joined = new WeakSet<DriverTransaction>();
/** Transactions whose commit has begun, and savepoints whose release has. */
const committed = new WeakSet<DriverTransaction>();

/**
 * Makes a transaction or savepoint of MikroORM 7 refuse statements once its rollback has begun, as knex does.
 *
 * - Before 0.29.7, Kysely accepts them until the rollback has returned. The other branches of a failed `Promise.all()`
 *   would autocommit their writes, or send them into the connection's next transaction. So would a savepoint that is
 *   still open at the commit. From 0.29.7 on, the outermost transaction is not patched.
 * - Every version (seen up to 0.29.10) accepts statements on a savepoint that was rolled back, and the outer
 *   transaction would commit them.
 */
export async function refuseAfterRollback(given: DriverTransaction): Promise<void> {
  const transaction = given as KyselyTransaction;
  const executor = transaction.getExecutor?.();
  if (executor === undefined) {
    return;
  }

  const status = await kyselyStatusOf(given);
  if (status === 'unknown' || (status === 'fixed' && given.savepointName === undefined) || patched.has(given)) {
    return;
  }

  patched.add(given);
  checkStatements(given, executor);
  markBeforeRollback(transaction, executor);
  for (const method of casts) {
    Object.assign(transaction, { [method]: () => transaction });
  }
  markBeforeCommit(transaction);
  for (const method of ['savepoint', 'releaseSavepoint'] as const) {
    const command = transaction[method].bind(transaction);
    transaction[method] = name => {
      assertNotRolledBack(given);
      assertNotCommitted(given);
      return command(name);
    };
  }
}

/** Checks each statement when it gets the connection, because it may have been queued before the rollback. */
function checkStatements(transaction: DriverTransaction, executor: Executor): void {
  const unchecked = executor.executeQuery.bind(executor);
  const checked = executor.withConnectionProvider({
    provideConnection: use =>
      executor.provideConnection(connection => {
        assertNotRolledBack(transaction);
        if (!committed.has(transaction)) assertNotCommitted(transaction);
        return use(connection);
      }),
  });

  for (const method of derivingMethods) {
    executor[method] = checked[method].bind(checked);
  }
  executor.executeQuery = (query, ...rest) => {
    if (transaction.savepointName === undefined || !isRolledBack(transaction)) {
      return checked.executeQuery(query, ...rest);
    }

    // Entities that were loaded in a savepoint load their relations through it, also after its rollback.
    return select.test(query.sql) ? unchecked(query, ...rest) : Promise.reject(rolledBackError());
  };
}

function markBeforeRollback(transaction: KyselyTransaction, executor: Executor): void {
  const own = transaction as DriverTransaction;
  const method = own.savepointName === undefined ? 'rollback' : 'rollbackToSavepoint';
  const command = transaction[method].bind(transaction);
  const execute = async () => {
    markRolledBack(own);
    // Kysely's rollback bypasses the queue, and could overtake a statement that has passed its check.
    await executor.provideConnection(async () => {});

    // The connection's next transaction may have a savepoint of the same name.
    const parent = parentOf(own);
    const isGone = parent !== undefined && (isRolledBack(parent) || committed.has(rootOf(own)));
    return isGone ? transaction : command(own.savepointName).execute();
  };

  transaction[method] = name => (name === own.savepointName ? { execute } : command(name));
}

function markBeforeCommit(transaction: KyselyTransaction): void {
  const method = transaction.savepointName === undefined ? 'commit' : 'releaseSavepoint';
  const command = transaction[method].bind(transaction);

  transaction[method] = name => {
    if (name === transaction.savepointName) committed.add(transaction as DriverTransaction);
    return command(name);
  };
}

function assertNotCommitted(transaction: DriverTransaction): void {
  if (committed.has(rootOf(transaction))) {
    throw new TransactionEndedError('The statement was not executed. Await every nested `transactional()` call.');
  }
}

function assertNotRolledBack(transaction: DriverTransaction): void {
  if (isRolledBack(transaction)) {
    throw rolledBackError();
  }
}

function rolledBackError(): TransactionEndedError {
  return new TransactionEndedError('It was rolled back, so the statement was not executed.');
}

/**
 * Makes a commit fail if its writes are lost. MikroORM 7 (seen up to 7.2.16) reports success if Kysely's `isRolledBack`
 * is set, so that a callback can roll back and return. But Kysely 0.29.10 also sets it on the savepoints of a transaction
 * that was rolled back, and on a transaction that SQLite has aborted. Both commits fail by themselves with 0.29.6.
 */
export function refuseLostCommits(em: EntityManager): void {
  const connection = em.getConnection('write') as unknown as { commit: End; rollback: End };
  if ('getKnex' in connection || patched.has(connection)) {
    return;
  }

  const [commit, rollback] = [connection.commit.bind(connection), connection.rollback.bind(connection)];
  const requested = new WeakSet<DriverTransaction>();
  patched.add(connection);
  connection.rollback = (transaction, ...rest) => {
    requested.add(transaction);
    return rollback(transaction, ...rest);
  };
  connection.commit = async (transaction, ...rest) => {
    if (transaction.isRolledBack && !requested.has(transaction)) {
      assertNotLost(transaction);
    }
    return commit(transaction, ...rest);
  };
}

/** Includes an outermost transaction in `refuseLostCommits`, which leaves the application's other ones alone. */
export function markJoined(transaction: DriverTransaction): void {
  joined.add(rootOf(transaction));
}

function assertNotLost(transaction: DriverTransaction): void {
  if (transaction.savepointName !== undefined) {
    throw new TransactionEndedError('The outer transaction was rolled back, so nothing was committed.');
  }
  if (joined.has(transaction)) {
    assertNotAbortedInKysely(transaction);
  }
}

interface KnexTransaction extends DriverTransaction {
  readonly client?: {
    acquireConnection(): Promise<{ serialize(): void; readonly parallelize?: unknown }>;
  };
}

/**
 * Makes MikroORM 6's `sqlite3` driver run the connection's statements in the order they were sent. By default it runs
 * them on several threads, so a rollback can overtake an insert, which then autocommits (`sqlite3` 5.1.7).
 */
export async function orderStatements({ client }: KnexTransaction): Promise<void> {
  const connection = await client?.acquireConnection();
  // In other SQLite drivers, `serialize()` copies the whole database.
  if (connection?.parallelize !== undefined) {
    connection.serialize();
  }
}
