import type { Configuration, MikroORM, Options } from '@mikro-orm/core';
import fs from 'node:fs';
import { noDatabase, openOrm } from './open-orm.ts';

/** Where a SQLite or libSQL database is. */
export interface SqliteLocation {
  /** A path or a URL. */
  readonly location: string;
  /** The libSQL server of a remote database or of an embedded replica; null for a local database. */
  readonly server: URL | null;
}

/** The options of libSQL that hold an address. MikroORM 6 takes them under `connection`. */
interface LibSqlOptions {
  readonly url?: string;
  readonly syncUrl?: string;
  readonly connection?: { readonly filename?: string; readonly syncUrl?: string };
}

/** Opens a SQLite or libSQL database, read-only if requested and the database is local. @throws CliError */
export async function openSqlite(
  configuration: Configuration,
  options: Options,
  isReadOnly: boolean,
): Promise<MikroORM> {
  const { location, server } = sqliteLocationOf(configuration);
  const isFile = server === null && location !== '' && location !== ':memory:' && !/^\w{2,}:/.test(location);
  if (isFile && !fs.existsSync(location)) {
    // Opening a missing file would create an empty database.
    throw noDatabase(`Database file ${location} not found.`);
  }

  const orm = await openOrm(options);
  // The libSQL server rejects this pragma.
  if (isReadOnly && server === null) {
    await orm.em.fork().getConnection().execute('pragma query_only = on');
  }

  return orm;
}

export function sqliteLocationOf(configuration: Configuration): SqliteLocation {
  const { url, syncUrl, connection } = configuration.get('driverOptions') as LibSqlOptions;
  const location = url ?? connection?.filename ?? configuration.get('dbName') ?? '';
  const address = syncUrl ?? connection?.syncUrl ?? location;
  const isRemote = /^(libsql|https?|wss?):\/\//.test(address) && URL.canParse(address);

  return { location, server: isRemote ? new URL(address) : null };
}
