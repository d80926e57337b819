import { TransactionEndedError } from '../../core/basics/errors.ts';
import {
  isRolledBack,
  markRolledBack,
  parentOf,
  rootOf,
  type DriverTransaction,
} from '../transactions/open-transaction.ts';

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

interface ConnectionProvider {
  provideConnection(use: (connection: unknown) => Promise<unknown>): Promise<unknown>;
}

interface Executor extends ConnectionProvider, Record<(typeof delegated)[number], (...args: unknown[]) => unknown> {
  executeQuery: (query: { readonly sql: string }, ...rest: unknown[]) => Promise<unknown>;
  withConnectionProvider(provider: ConnectionProvider): Executor;
}

const delegated = ['stream', 'withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins'] as const;
/** These change only types, but return a copy of the transaction that has none of the patches. */
const casts = ['withTables', '$extendTables', '$omitTables', '$pickTables'] as const;
const select = /^(\s|\/\*((?!\*\/).)*\*\/)*select\b/is;
const patched = new WeakSet<DriverTransaction>();
/** Transactions whose commit has begun, and savepoints whose release has. */
const committed = new WeakSet<DriverTransaction>();

/**
 * Makes a transaction or savepoint of MikroORM 7 refuse statements once its rollback has begun, as knex does. Kysely
 * accepts them until the rollback has returned, and on a savepoint forever. The other branches of a failed
 * `Promise.all()` would then autocommit their writes, or send them into the connection's next transaction. So would a
 * savepoint that is still open at the commit.
 */
export function refuseAfterRollback(given: DriverTransaction): void {
  const transaction = given as KyselyTransaction;
  const executor = transaction.getExecutor?.();
  if (executor === undefined || patched.has(given)) {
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

  for (const method of delegated) {
    executor[method] = checked[method].bind(checked);
  }
  executor.executeQuery = (query, ...rest) => {
    // Entities that were loaded in a savepoint load their relations through it, also after its rollback.
    const isLateRead = transaction.savepointName !== undefined && isRolledBack(transaction) && select.test(query.sql);
    return isLateRead ? unchecked(query, ...rest) : checked.executeQuery(query, ...rest);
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
    throw new TransactionEndedError('It was rolled back, so the statement was not executed.');
  }
}

interface KnexTransaction extends DriverTransaction {
  readonly client?: {
    acquireConnection(): Promise<{ serialize(): void; readonly parallelize?: unknown }>;
  };
}

/**
 * Makes MikroORM 6's `sqlite3` driver run the connection's statements in the order they were sent. By default it runs
 * them on several threads, so a rollback can overtake an insert, which then autocommits.
 */
export async function orderStatements({ client }: KnexTransaction): Promise<void> {
  const connection = await client?.acquireConnection();
  // In other SQLite drivers, `serialize()` copies the whole database.
  if (connection?.parallelize !== undefined) {
    connection.serialize();
  }
}
