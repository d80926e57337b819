import type { EntityManager, EventSubscriber } from '@mikro-orm/core';
import { hasHiddenPool, nativeClientOf, type Kysely, type RawConnection } from './native-client.ts';
import { baseClassOf, isThreadPool, type ThreadPool } from './mysql-clients.ts';

interface Pool {
  readonly Client?: { readonly prototype: Client };
  readonly options?: { readonly password?: unknown };
}

interface Client {
  password: unknown;
  connect: (this: Client, ...args: unknown[]) => unknown;
  on(event: 'error', listener: () => void): void;
}

interface CancellableConnection extends RawConnection {
  cancelQuery?: (...args: unknown[]) => Promise<void>;
}

const guarded = new WeakSet<RawConnection>();

/**
 * Delays the rollback until the connection is idle. MikroORM 7.1.0 sends it while the aborted statement is still
 * running, and Kysely then drops the cancel request as stale.
 */
const waitBeforeRollback: EventSubscriber = {
  beforeTransactionRollback: ({ transaction }) =>
    (transaction as Kysely).getExecutor().provideConnection(async () => {}),
};

/**
 * Adds an `error` listener to the client that cancels this transaction's statements. Kysely (0.29.2 to 0.29.10) opens a
 * separate client for that without a listener, so losing the server at that moment would crash the process.
 */
export async function handleCancelClientErrors(transaction: EntityManager): Promise<void> {
  const pool = (await nativeClientOf(transaction)) as Pool | undefined;
  const clients = isThreadPool(pool) ? threadClientsOf(pool) : pool?.Client?.prototype;
  if (clients === undefined) {
    return;
  }

  if (hasHiddenPool(transaction)) {
    transaction.getEventManager().registerSubscriber(waitBeforeRollback);
  }

  const executor = transaction.getTransactionContext<Kysely>()!.getExecutor();
  await executor.provideConnection(async (connection: CancellableConnection) => {
    const { cancelQuery } = connection;
    if (cancelQuery !== undefined && !guarded.has(connection)) {
      guarded.add(connection);
      connection.cancelQuery = (...args) =>
        withListener(clients, pool!.options?.password, () => cancelQuery.apply(connection, args));
    }
  });
}

function threadClientsOf(pool: ThreadPool): Client | undefined {
  const [pooled] = pool._allConnections.toArray();
  return pooled && (baseClassOf(pooled).prototype as Client);
}

/**
 * Patches `connect` for the duration of `cancel()`. Kysely doesn't expose the client, but connects it before its first
 * `await`, so the patch can't affect an application client.
 */
function withListener<T>(clients: Client, password: unknown, cancel: () => T): T {
  const { connect } = clients;
  clients.connect = function (...args) {
    // The error can be ignored here, because the cancel request in flight rejects with it too.
    this.on('error', () => {});
    // Kysely 0.29.2 (MikroORM 7.1.0) drops the pool's password, which isn't enumerable.
    this.password ||= password ?? null;
    return connect.apply(this, args);
  };

  try {
    return cancel();
  } finally {
    clients.connect = connect;
  }
}
