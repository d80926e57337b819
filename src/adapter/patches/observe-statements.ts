import type { RawConnection } from '../drivers/kysely.ts';
import type { TransactionRecord } from '../transactions/state/transaction-record.ts';

const listeners = new WeakMap<object, (sql: string) => void>();
const patched = new WeakSet<object>();

/**
 * Reports the further statements of an outermost transaction, including those that go straight to Kysely or knex.
 * Kysely has no event for them, and its plugins don't see savepoint commands.
 */
export async function observeStatements(root: TransactionRecord, listener: (sql: string) => void): Promise<void> {
  const { transaction } = root;
  if (transaction.getExecutor === undefined) {
    transaction.on!('query', ({ sql = '' }) => listener(sql));
    return;
  }

  await transaction.getExecutor().provideConnection(async connection => {
    listeners.set(connection, sql => (root.isOpen ? listener(sql) : listeners.delete(connection)));
    if (!patched.has(connection)) patch(connection);
  });
}

function patch(connection: RawConnection): void {
  const executeQuery = connection.executeQuery.bind(connection);
  patched.add(connection);
  connection.executeQuery = (query, options) => {
    if (typeof query.sql === 'string') listeners.get(connection)?.(query.sql);
    return executeQuery(query, options);
  };
}
