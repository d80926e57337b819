import type { PostgresProxy } from '../../outages/support/postgres-proxy.ts';

/** A request's type and length, in the protocols of both PostgreSQL and MySQL. */
const headerBytes = 5;

/**
 * Makes the proxy forget the first connection that commits such a write, and resolves when it does. A write outside a
 * transaction is its own commit. Call it before the write is prepared, because later requests lack its text.
 */
export function forgetAtCommit(
  proxy: PostgresProxy,
  isWrite: (sql: string) => boolean,
  lost: 'request' | 'answer',
): Promise<void> {
  const transactions = new WeakMap<object, { hasWritten: boolean }>();

  const commitsWrite = (sql: string, connection: object) => {
    if (/\b(begin|start transaction)\b/i.test(sql)) transactions.set(connection, { hasWritten: false });
    const transaction = transactions.get(connection);
    if (transaction === undefined) return isWrite(sql);

    transaction.hasWritten ||= isWrite(sql);
    if (/\b(commit|rollback(?! to))\b/i.test(sql)) transactions.delete(connection);
    return transaction.hasWritten && /\bcommit\b/i.test(sql);
  };

  return new Promise(resolve => {
    proxy.forgetsAt = (data, connection) => {
      if (!commitsWrite(data.toString('latin1', headerBytes), connection)) return null;

      proxy.forgetsAt = () => null;
      resolve();
      return lost;
    };
  });
}
