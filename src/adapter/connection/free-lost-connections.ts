import type { EntityManager } from '@mikro-orm/core';
import { noteDatabase } from '../transactions/refuse-ended-transaction.ts';
import { closeWhenReadOnly, type LentClient } from './close-when-read-only.ts';
import { hasHiddenPool } from './hidden-pool.ts';
import { nativeClientOf } from './native-client.ts';
import type { Kysely } from './prepared-statements.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { WatchedTransactions } from './watch-transactions.ts';

interface Client extends LentClient {
  once(event: 'end', listener: () => void): void;
  on(event: 'error', listener: (error: Error) => void): void;
}

interface Pool {
  readonly ending?: boolean;
  /** The connections that a pool of `pg` has, idle or in use. */
  readonly _clients?: readonly Client[];
  on(event: 'error', listener: (error: Error) => void): void;
  on(event: 'acquire' | 'connect', listener: (client: Client) => void): void;
  /** That of MikroORM 6. */
  on(event: 'acquireSuccess', listener: (eventId: number, client: LentClient) => void): void;
}

interface Connection {
  /** MikroORM 6 */
  getKnex?(): { readonly client: { readonly pool?: object } };
  /** MikroORM 7 */
  getClient?(): Kysely;
}

/** What we use of better-sqlite3. */
interface SqliteDatabase {
  readonly open: boolean;
  readonly inTransaction: boolean;
  exec(sql: string): unknown;
  prepare(sql: string): unknown;
}

const watched = new WeakSet<object>();

/**
 * MikroORM 7 (seen from 7.0.0 to 7.2.1) never gives back the connection of a transaction whose rollback fails. When the whole
 * pool is lost like this, every query waits forever. This frees such connections; MikroORM 6 does it itself.
 *
 * - PostgreSQL: the rollback fails when the connection was cut. It is given back when it ends.
 * - SQLite: the rollback fails when the database has ended the transaction itself, for example because the disk is
 *   full. There is only one connection to lose.
 *
 * Kysely (seen with 0.29.6) fails to take a connection that is made while the pool is being closed, and doesn't give it back
 * either, so the pool is never closed.
 *
 * With both majors, it also frees the pool of connections to a server that has become read-only.
 *
 * @param transaction one that is open and calls this
 */
export async function freeLostConnections(em: EntityManager, transaction?: object): Promise<void> {
  const connection = em.getConnection('write') as unknown as Connection;
  const client = connection.getKnex === undefined ? await nativeClientOf(em) : connection.getKnex().client.pool;

  if (client === undefined) {
    await watchHostSqlite(em, connection, transaction as Kysely | undefined);
  } else if (!watched.has(client)) {
    watched.add(client);
    if (isPool(client)) {
      const watch = giveBackAtEnd();
      client._clients?.forEach(watch);
      client.on('acquire', watch);
      client.on('connect', made => client.ending && queueMicrotask(() => giveBack(made)));
      client.on('acquire', closeWhenReadOnly);
      client.on('acquireSuccess', (_, lent) => closeWhenReadOnly(lent));
      if (hasHiddenPool(em)) {
        listenForErrors(em, client);
      }
    } else if (isSqlite(client)) {
      letRollbacksSucceed(client);
      noteDatabase(em, client);
    }
  }
}

async function watchHostSqlite(
  em: EntityManager,
  connection: Connection,
  transaction: Kysely | undefined,
): Promise<void> {
  // MikroORM 6 has none, and is closed.
  const client = connection.getClient?.();

  if (client !== undefined && !watched.has(client) && sqlDialectOf(em).hasOneWriter) {
    watched.add(client);
    noteDatabase(em, await WatchedTransactions.of(connection as Required<Connection>, transaction));
  }
}

function giveBackAtEnd(): (client: Client) => void {
  const known = new WeakSet<Client>();

  return client => {
    if (!known.has(client)) {
      known.add(client);
      client.once('end', () => giveBack(client));
    }
  };
}

function giveBack(client: Client): void {
  const { release } = client;
  // Whoever waits for an answer will release it again, and should get the error of the statement, not one of that.
  client.release = () => {};

  try {
    release?.(true);
  } catch {
    // Given back already, by whoever noticed first.
  }
}

/** MikroORM 7.0 and early releases of 7.1 don't listen, so a connection that breaks would end the process. */
function listenForErrors(em: EntityManager, pool: Pool): void {
  const log = (error: Error) => em.config.getLogger().warn('info', `A PostgreSQL connection broke: ${error.message}`);
  const listen = (client: Client) => client.on('error', log);

  pool.on('error', log);
  pool.on('connect', listen);
  pool._clients?.forEach(listen);
}

/** In SQLite, a rollback without a transaction is an error. */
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

function isSqlite(client: object): client is SqliteDatabase {
  const { inTransaction, exec, prepare } = client as Partial<SqliteDatabase>;
  return typeof inTransaction === 'boolean' && typeof exec === 'function' && typeof prepare === 'function';
}
