import { isReadOnly } from '../sql/database-errors.ts';

/** The part of a checked-out `pg` client that the library uses. */
export interface CheckedOutClient {
  /** Emits every error that the server sends. Missing in `pg-native`. */
  readonly connection?: { on(event: 'errorMessage', listener: (error: DriverError) => void): void };
  release?: (this: void, destroy: boolean) => void;
  /** If set, knex (MikroORM 6) discards the connection and logs this value as the reason. */
  __knex__disposed?: unknown;
}

/** A `pg` error. MikroORM copies its properties to the exception that wraps it, so a flag set here reaches callers. */
interface DriverError {
  mayBeOldServer?: boolean;
}

const checkoutCounts = new WeakMap<CheckedOutClient, number>();

/**
 * Discards a connection on release if the server rejected a write on it as read-only, so that the pool reconnects.
 * After a failover, the old primary may keep its connections open as read-only, and a busy pool never closes them.
 */
export function closeWhenReadOnly(client: CheckedOutClient): void {
  const checkouts = checkoutCounts.get(client) ?? 0;
  checkoutCounts.set(client, checkouts + 1);
  if (checkouts > 0) {
    return;
  }

  client.connection?.on('errorMessage', error => {
    if (isReadOnly(error)) {
      discardOnRelease(client, 'the server is read-only');
      error.mayBeOldServer = checkoutCounts.get(client)! > 1;
    }
  });
}

/** Makes the pool close this connection instead of reusing it. */
export function discardOnRelease(client: CheckedOutClient, reason: string): void {
  const { release } = client;
  client.release = () => release?.(true);
  client.__knex__disposed = reason;
}

/** Whether a write failed as read-only on a reused connection. A new connection may reach the new primary. */
export function mayBeOldServer(error: unknown): boolean {
  return (error as DriverError | null)?.mayBeOldServer === true;
}
