import type { EntityManager, EventSubscriber } from '@mikro-orm/core';
import { hasHiddenPool } from '../connection/hidden-pool.ts';
import { nativeClientOf } from '../connection/native-client.ts';
import type { Kysely, RawConnection } from '../connection/prepared-statements.ts';

interface Pool {
  readonly Client?: { readonly prototype: Client };
  readonly options: { readonly password?: unknown };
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

/** MikroORM 7.1.0 sends the rollback while the aborted statement still runs, and Kysely then drops the cancel as outdated. */
const waitBeforeRollback: EventSubscriber = {
  beforeTransactionRollback: ({ transaction }) =>
    (transaction as Kysely).getExecutor().provideConnection(async () => {}),
};

/**
 * To cancel a statement, Kysely (seen with 0.29.6) connects a client of its own and doesn't listen for its errors: a server that goes
 * away just then would end the process. This gives that client a listener, for the connection of a transaction.
 */
export async function surviveLostCancels(transaction: EntityManager): Promise<void> {
  const pool = (await nativeClientOf(transaction)) as Pool | undefined;
  const clients = pool?.Client?.prototype;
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
        withListener(clients, pool!.options.password, () => cancelQuery.apply(connection, args));
    }
  });
}

/** Kysely shows the client to nobody, but connects it before its first `await`: no client of the host's can come between. */
function withListener<T>(clients: Client, password: unknown, cancel: () => T): T {
  const { connect } = clients;
  clients.connect = function (...args) {
    // Whoever waits for its answer gets the error, too.
    this.on('error', () => {});
    // Kysely 0.29.2, beneath MikroORM 7.1.0, loses the pool's password, which isn't enumerable.
    this.password ||= password ?? null;
    return connect.apply(this, args);
  };

  try {
    return cancel();
  } finally {
    clients.connect = connect;
  }
}
