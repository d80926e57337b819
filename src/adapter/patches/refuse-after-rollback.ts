import { derivingMethods, type KyselyExecutor } from '../drivers/kysely.ts';
import { isSqlite3 } from '../drivers/sqlite.ts';
import { startingWith } from '../sql/statement-patterns.ts';
import { type DriverTransaction, type TransactionRecord } from '../transactions/state/transaction-record.ts';
import { kyselyStatusOf } from './native-client.ts';
import { assertNotRolledBack, rolledBackError } from './transaction-commands.ts';

/** These change only types, but return a copy of the transaction that has none of the patches. */
const casts = ['withTables', '$extendTables', '$omitTables', '$pickTables'] as const;
const select = startingWith(/select\b/);

/**
 * Makes a savepoint of MikroORM 7 refuse statements once its rollback has begun, as knex does. Kysely (seen up to
 * 0.29.10) accepts them, and the outer transaction would commit them.
 */
export async function refuseAfterRollback(record: TransactionRecord): Promise<void> {
  const { transaction } = record;
  const executor = transaction.getExecutor?.();
  if (executor === undefined || (await kyselyStatusOf(transaction)) === 'unknown' || record.refusesLateStatements) {
    return;
  }

  record.refusesLateStatements = true;
  checkStatements(record, executor);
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
        return use(connection);
      }),
  });

  for (const method of derivingMethods) {
    executor[method] = checked[method].bind(checked);
  }
  executor.executeQuery = (query, ...rest) => {
    if (!record.isRolledBack) {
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
