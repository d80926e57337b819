import path from 'node:path';
import type { MikroORM } from '@mikro-orm/core';
import { knexClientOf, ormConnectionOf } from '../../adapter/drivers/mikro-orm.ts';
import type { PgClient, PgPool } from '../../adapter/drivers/pg.ts';
import { sqliteLocationOf } from './open-orm.ts';

/** The database that a command works on. It never contains a user name, a password or a token. */
export interface Database {
  /** The name to type as confirmation: `shop`, or the file name `shop.db`. */
  readonly name: string;
  /** Null for a file or an in-process database. */
  readonly host: string | null;
  /** Whether the address is local. It may still be a tunnel to a remote server. */
  readonly isLocal: boolean;
}

interface Address {
  readonly database: string;
  readonly host?: string | null;
}

export function sqliteDatabaseOf(orm: MikroORM, ownHost: string): Database {
  const { location, server } = sqliteLocationOf(orm.config);
  if (server === null) {
    return { name: path.basename(location), host: null, isLocal: true };
  }

  const name = location.includes('://') ? server.host + server.pathname : location;
  return { name: path.basename(name), host: server.hostname, isLocal: isThisMachine(server.hostname, ownHost) };
}

/** Reads the database name and host from the `pg` client, because `driverOptions` override `dbName` and `host`. */
export async function postgresqlDatabaseOf(orm: MikroORM, ownHost: string): Promise<Database> {
  const clientAddress = await withClient(orm, async ({ database, host }): Promise<Address> => ({ database, host }));

  return databaseAt(clientAddress ?? (await addressWithoutClient(orm)), ownHost);
}

/** A schema is a database on MySQL. The server's own host name is the last resort, as clients may know it by another. */
export async function mysqlDatabaseOf(orm: MikroORM, ownHost: string): Promise<Database> {
  const connection = orm.em.getConnection();
  const sql = 'select database() as `database`, @@hostname as host';
  const server = (await connection.execute(sql, [], 'get')) as unknown as Address;
  const driverOptions = orm.config.get('driverOptions') as { readonly connection?: unknown };
  // MikroORM 6 takes the client's options under `connection`.
  const client = (driverOptions.connection ?? driverOptions) as Partial<Record<'socketPath' | 'host', string>>;
  const isOpaque = typeof client !== 'object' || ['stream', 'createDriver', 'selectFrom'].some(key => key in client);
  const host = isOpaque ? server.host : (client.socketPath ?? client.host ?? connection.getConnectionOptions().host);

  return databaseAt({ database: orm.config.get('schema') ?? server.database, host }, ownHost);
}

function databaseAt({ database: name, host }: Address, ownHost: string): Database {
  const isSocket = !host || host.startsWith('/');

  return { name, host: isSocket ? 'localhost' : host, isLocal: isSocket || isThisMachine(host, ownHost) };
}

/** Queries the server only as a last resort: behind a pooler, its name and address differ from the configured ones. */
async function addressWithoutClient(orm: MikroORM): Promise<Address> {
  const connection = orm.em.getConnection();
  const driverOptions = orm.config.get('driverOptions') as object;
  const overridesAddress = ['connectionString', 'host', 'database', 'createDriver', 'selectFrom'].some(
    key => key in driverOptions,
  );
  if (typeof driverOptions !== 'function' && !overridesAddress) {
    return connection.getConnectionOptions() as Address;
  }

  const sql = 'select current_database() as database, host(inet_server_addr()) as host';
  return (await connection.execute(sql, [], 'get')) as unknown as Address;
}

function isThisMachine(host: string, ownHost: string): boolean {
  return (
    ['localhost', '::1', '[::1]', '0.0.0.0', ownHost.toLowerCase()].includes(host.toLowerCase()) || /^127\./.test(host)
  );
}

/**
 * Borrows a `pg` client from the pool. Returns null if the driver exposes none, as with a custom dialect.
 */
export async function withClient<T>(orm: MikroORM, work: (client: PgClient) => Promise<T>): Promise<T | null> {
  const knex = knexClientOf<PgClient>(orm.em);
  if (knex !== undefined) {
    const client = await knex.acquireConnection();
    return work(client).finally(() => knex.releaseConnection(client));
  }

  const connection = ormConnectionOf(orm.em);
  const pool: Partial<PgPool> | undefined = await connection.getNativeClient?.().catch(() => undefined);
  const client = await pool?.connect?.();
  return client === undefined ? null : work(client).finally(() => client.release!());
}
