import type { MikroORM } from '@mikro-orm/core';
import path from 'node:path';
import { sqliteLocationOf } from './open-sqlite.ts';
import { withClient } from './with-client.ts';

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
  const { database: name, host } = clientAddress ?? (await addressWithoutClient(orm));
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
