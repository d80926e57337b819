import { derivingMethods, type KyselyExecutor } from '../drivers/kysely.ts';
import { isSqlite3 } from '../drivers/sqlite.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import { type DriverTransaction, type TransactionRecord } from '../transactions/transaction-record.ts';
import { kyselyStatusOf } from './native-client.ts';
import { assertNotCommitted, assertNotRolledBack, interceptCommands, rolledBackError } from './transaction-commands.ts';

/** These change only types, but return a copy of the transaction that has none of the patches. */
const casts = ['withTables', '$extendTables', '$omitTables', '$pickTables'] as const;
const select = startingWith(/select\b/);

/**
 * Makes a transaction or savepoint of MikroORM 7 refuse statements once its rollback has begun, as knex does.
 *
 * - Before 0.29.7, Kysely accepts them until the rollback has returned. The other branches of a failed `Promise.all()`
 *   would autocommit their writes, or send them into the connection's next transaction. So would a savepoint that is
 *   still open at the commit. From 0.29.7 on, the outermost transaction is not patched.
 * - Every version (seen up to 0.29.10) accepts statements on a savepoint that was rolled back, and the outer
 *   transaction would commit them.
 */
export async function refuseAfterRollback(record: TransactionRecord): Promise<void> {
  const { transaction } = record;
  const executor = transaction.getExecutor?.();
  if (executor === undefined) {
    return;
  }

  const status = await kyselyStatusOf(transaction);
  if (status === 'unknown' || (status === 'fixed' && !record.isSavepoint) || record.refusesLateStatements) {
    return;
  }

  record.refusesLateStatements = true;
  checkStatements(record, executor);
  interceptCommands(record);
  for (const method of casts) {
    Object.assign(transaction, { [method]: () => transaction });
  }
}

/** Checks each statement when it gets the connection, because it may have been queued before the rollback. */
function checkStatements(record: TransactionRecord, executor: KyselyExecutor): void {
  const unchecked = executor.executeQuery.bind(executor);
  const checked = executor.withConnectionProvider({
    provideConnection: use =>
      executor.provideConnection(connection => {
        assertNotRolledBack(record);
        if (!record.hasBegunCommit) assertNotCommitted(record);
        return use(connection);
      }),
  });

  for (const method of derivingMethods) {
    executor[method] = checked[method].bind(checked);
  }
  executor.executeQuery = (query, ...rest) => {
    if (!record.isSavepoint || !record.isRolledBack) {
      return checked.executeQuery(query, ...rest);
    }

    // Entities that were loaded in a savepoint load their relations through it, also after its rollback.
    return select.test(query.sql) ? unchecked(query, ...rest) : Promise.reject(rolledBackError());
  };
}

/**
 * Makes MikroORM 6's `sqlite3` driver run the connection's statements in the order they were sent. By default it runs
 * them on several threads, so a rollback can overtake an insert, which then autocommits (`sqlite3` 5.1.7).
 */
export async function orderStatements({ client }: DriverTransaction): Promise<void> {
  const connection = await client?.acquireConnection();
  if (isSqlite3(connection)) {
    connection.serialize();
  }
}
