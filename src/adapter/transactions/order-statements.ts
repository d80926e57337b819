import type { DriverTransaction } from './open-transaction.ts';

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
