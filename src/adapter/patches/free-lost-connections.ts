import type { EntityManager } from '@mikro-orm/core';
import { registerDatabase } from '../transactions/aborted-transaction.ts';
import { closeAfterQueryTimeout, closeWhenReadOnly, type CheckedOutClient } from './pg-clients.ts';
import { hasHiddenPool, nativeClientOf, type Kysely, type RawConnection } from './native-client.ts';
import { isThreadClient, isThreadPool, watchThreadClient, type ThreadClient } from './mysql-clients.ts';
import { kyselyStatusOf } from './probe-kysely.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';

interface Client extends CheckedOutClient {
  once(event: 'end', listener: () => void): void;
  on(event: 'error', listener: (error: Error) => void): void;
}

interface Pool {
  readonly ending?: boolean;
  /** All connections of a `pg` pool, idle or in use. */
  readonly _clients?: readonly Client[];
  on(event: 'error', listener: (error: Error) => void): void;
  on(event: 'acquire' | 'connect', listener: (client: Client) => void): void;
  /** The acquire event of MikroORM 6's pool. */
  on(event: 'acquireSuccess', listener: (eventId: number, client: CheckedOutClient) => void): void;
}

interface Connection {
  /** MikroORM 6 */
  getKnex?(): { readonly client: { readonly pool?: object } };
  /** MikroORM 7 */
  getClient?(): Kysely;
}

/** The part of better-sqlite3 that the library uses. */
interface SqliteDatabase {
  readonly open: boolean;
  readonly inTransaction: boolean;
  exec(sql: string): unknown;
  prepare(sql: string): unknown;
}

const watched = new WeakSet<object>();

/**
 * Releases connections that would otherwise leak. Once the whole pool has leaked, every query waits forever.
 *
 * Before 0.29.7, Kysely never releases the connection of a transaction whose rollback fails, or one that is established
 * while the pool is closing. The corrections for that are skipped from 0.29.7 on, and knex needs none. Two stay on
 * every version of MikroORM 7:
 *
 * - PostgreSQL: a lost connection is released on its `end` event, even if no rollback follows, as after a failed
 *   `em.commit()`.
 * - SQLite: a rollback succeeds after the database has aborted the transaction, for example because the disk is full.
 *   Kysely 0.29.10 detects such an abort, but not in the library's prepared statements.
 *
 * On MikroORM 6 and 7, this also evicts connections to a server that has become read-only, and those on which a
 * query has timed out.
 *
 * @param transaction the application's open transaction, if the call is made in one: on SQLite it holds the only
 * connection
 */
export async function freeLostConnections(em: EntityManager, transaction?: object): Promise<void> {
  const connection = em.getConnection('write') as unknown as Connection;
  const client = connection.getKnex === undefined ? await nativeClientOf(em) : connection.getKnex().client.pool;

  if (client === undefined) {
    await watchApplicationSqlite(em, connection, transaction as Kysely | undefined);
  } else if (!watched.has(client)) {
    const leaks = connection.getClient !== undefined && (await kyselyStatusOf(connection.getClient())) !== 'fixed';
    watchNativeClient(em, client, leaks);
  }
}

/** @param leaks whether Kysely keeps a connection after a failed rollback, and while the pool is closing */
function watchNativeClient(em: EntityManager, client: object, leaks: boolean): void {
  if (watched.has(client)) {
    return;
  }

  watched.add(client);
  if (isThreadPool(client)) {
    const watch = (pooled: ThreadClient) => watchThreadClient(pooled, leaks);
    client._allConnections.toArray().forEach(watch);
    client.on('connection', watch);
  } else if (isPool(client)) {
    const watch = destroyWhenLost(leaks);
    client._clients?.forEach(watch);
    client.on('acquire', watch);
    if (leaks) {
      client.on('connect', created => client.ending && queueMicrotask(() => destroyClient(created)));
    }
    client.on('acquire', closeWhenReadOnly);
    client.on('acquireSuccess', (_, acquired) => {
      if (isThreadClient(acquired)) return watchThreadClient(acquired, leaks);
      closeWhenReadOnly(acquired);
      closeAfterQueryTimeout(acquired);
    });
    if (hasHiddenPool(em)) {
      listenForErrors(em, client);
    }
  } else if (isSqlite(client)) {
    letRollbacksSucceed(client);
    registerDatabase(em, client);
  }
}

async function watchApplicationSqlite(
  em: EntityManager,
  connection: Connection,
  transaction: Kysely | undefined,
): Promise<void> {
  // MikroORM 6 has no `getClient`, and gets here only if the ORM is closed. With another database, `getClient` may start
  // to connect in the background, and a failure would be an unhandled rejection.
  const client = sqlDialectOf(em).hasOneWriter ? connection.getClient?.() : undefined;

  if (client !== undefined && !watched.has(client)) {
    watched.add(client);
    registerDatabase(em, await WatchedTransactions.of(connection as Required<Connection>, transaction));
  }
}

function destroyWhenLost(leaks: boolean): (client: Client) => void {
  const known = new WeakSet<Client>();

  return client => {
    if (!known.has(client)) {
      known.add(client);
      client.once('end', () => destroyClient(client));
      closeAfterQueryTimeout(client, leaks ? () => destroyClient(client) : undefined);
    }
  };
}

function destroyClient(client: Client): void {
  const { release } = client;
  // A pending query will release the client again. It should fail with its own error, not a double-release error.
  client.release = () => {};

  try {
    release?.(true);
  } catch {
    // Already released by the code that noticed the failure first.
  }
}

/** MikroORM 7.0 and early 7.1 releases add no `error` listener, so a broken connection would crash the process. */
function listenForErrors(em: EntityManager, pool: Pool): void {
  const log = (error: Error) => em.config.getLogger().warn('info', `A PostgreSQL connection broke: ${error.message}`);
  const listen = (client: Client) => client.on('error', log);

  pool.on('error', log);
  pool.on('connect', listen);
  pool._clients?.forEach(listen);
}

/** Begins an empty transaction before a rollback if SQLite has aborted the real one, as the rollback would fail. */
function letRollbacksSucceed(database: SqliteDatabase): void {
  const prepare = database.prepare.bind(database);

  database.prepare = sql => {
    if (sql === 'rollback' && !database.inTransaction) {
      database.exec('begin');
    }
    return prepare(sql);
  };
}

function isPool(client: object): client is Pool {
  return typeof (client as Partial<Pool>).on === 'function';
}

export function isSqlite(client: object): client is SqliteDatabase {
  const { inTransaction, exec, prepare } = client as Partial<SqliteDatabase>;
  return typeof inTransaction === 'boolean' && typeof exec === 'function' && typeof prepare === 'function';
}

const ends = /^\s*(commit|end|rollback)\s*;?\s*$/i;

/**
 * Tracks whether SQLite is in a transaction when the driver doesn't expose that, as before MikroORM 7.2, or
 * with an application-supplied dialect.
 *
 * It watches the statements sent and, after an error, which may have aborted the transaction, probes with
 * `begin`. It also turns a rollback outside a transaction into a no-op.
 */
class WatchedTransactions {
  inTransaction = false;
  readonly #connection: Required<Connection>;
  readonly #client: Kysely;

  /** @param transaction the open transaction, if any. It holds the only connection, which is reached through it. */
  static async of(connection: Required<Connection>, transaction: Kysely | undefined): Promise<WatchedTransactions> {
    const watched = new WatchedTransactions(connection);
    await (transaction ?? watched.#client).getExecutor().provideConnection(async sqlite => {
      watched.inTransaction = transaction !== undefined && !(await canBegin(sqlite));
      watched.#watch(sqlite);
    });

    return watched;
  }

  private constructor(connection: Required<Connection>) {
    this.#connection = connection;
    this.#client = connection.getClient();
  }

  /** False once the ORM has been reopened, which replaces its client. */
  get open(): boolean {
    return this.#connection.getClient() === this.#client;
  }

  #watch(sqlite: RawConnection): void {
    const executeQuery = sqlite.executeQuery.bind(sqlite);

    sqlite.executeQuery = async (query, options) => {
      const text = String(query.sql);
      if (text === 'rollback' && !this.inTransaction) {
        return { rows: [] };
      }

      try {
        const result = await executeQuery(query, options);
        this.inTransaction = text === 'begin' || (this.inTransaction && !ends.test(text));

        return result;
      } catch (error) {
        this.inTransaction &&= !(await canBegin({ executeQuery }));
        throw error;
      }
    };
  }
}

/** Probes with `begin`, which succeeds only outside a transaction. */
async function canBegin(sqlite: RawConnection): Promise<boolean> {
  try {
    await sqlite.executeQuery({ sql: 'begin', parameters: [] });
  } catch {
    return false;
  }

  await sqlite.executeQuery({ sql: 'rollback', parameters: [] });
  return true;
}
