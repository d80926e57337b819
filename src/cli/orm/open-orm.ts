import fs from 'node:fs';
import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import type { RawConnection } from '../../adapter/drivers/kysely.ts';
import { knexClientOf } from '../../adapter/drivers/mikro-orm.ts';
import type { ThreadClient } from '../../adapter/drivers/mysql2.ts';
import type { PgClient } from '../../adapter/drivers/pg.ts';
import { CliError, exitCodes } from '../cli-error.ts';
import { databaseErrorMessage } from './database-error-message.ts';

/** Initializes an ORM and verifies its connection with a query. @throws CliError */
async function openOrm(options: Options): Promise<MikroORM> {
  const orm = await MikroORM.init(options);

  try {
    await orm.connect();
    await orm.em.fork().getConnection().execute('select 1');
    return orm;
  } catch (error) {
    await orm.close(true).catch(() => {});
    throw noDatabase(`Failed to connect to the database: ${databaseErrorMessage(error)}`, error);
  }
}

export function noDatabase(message: string, cause?: unknown): CliError {
  return new CliError('NO_DATABASE', exitCodes.unreachable, message, { cause });
}

interface ClientOptions {
  readonly options?: string;
  readonly connectionString?: string;
}

const isMikroOrm6 = 'initSync' in MikroORM;
const timeoutMs = 10_000;
const readOnly = `-c default_transaction_read_only=on -c statement_timeout=${timeoutMs}`;

/** Connects to PostgreSQL, with read-only connections if requested. @throws CliError */
export async function openPostgresql(
  configuration: Configuration,
  options: Options,
  isReadOnly: boolean,
): Promise<MikroORM> {
  if (!isReadOnly) {
    return openOrm({ ...options, ...serverOptions(configuration) });
  }

  if (acceptsStartupOptions(configuration)) {
    try {
      return await openOrm({ ...options, ...serverOptions(configuration, readOnly) });
    } catch (error) {
      // PgBouncer rejects startup parameters that it doesn't know.
      if (!(error as Error).message.includes('unsupported startup parameter')) {
        throw error;
      }
    }
  }
  const orm = await openOrm({ ...options, ...serverOptions(configuration), ...readOnlyOptions(configuration) });
  beginReadOnlyWithKnex(orm);

  return orm;
}

/** In `pg`, an `options` parameter in the connection string overrides the client's `options` setting. */
function acceptsStartupOptions(configuration: Configuration): boolean {
  const clientOptions = clientOptionsOf(configuration);
  return clientOptions !== null && !/[?&]options=/.test(clientOptions.connectionString ?? '');
}

function serverOptions(configuration: Configuration, startup = ''): Partial<Options> {
  const clientOptions = clientOptionsOf(configuration);
  const pool = { min: 0, max: 2 };
  if (clientOptions === null) {
    return { pool };
  }

  const settings = {
    ...clientOptions,
    connectionTimeoutMillis: timeoutMs,
    // `pg` reads PGOPTIONS only if it gets no `options`.
    ...(startup !== '' && { options: `${clientOptions.options || process.env.PGOPTIONS || ''} ${startup}`.trim() }),
  };

  return {
    pool,
    driverOptions: isMikroOrm6 ? { ...configuration.get('driverOptions'), connection: settings } : settings,
  };
}

/**
 * The options that the application passes to the `pg` client. Null if they aren't a plain object that the CLI can add
 * to, but a function, a connection string, a Kysely instance or a dialect.
 */
function clientOptionsOf(configuration: Configuration): ClientOptions | null {
  const driverOptions: unknown = configuration.get('driverOptions');
  const clientOptions =
    isMikroOrm6 && isPlain(driverOptions)
      ? ((driverOptions as { readonly connection?: unknown }).connection ?? {})
      : driverOptions;

  return isPlain(clientOptions) ? clientOptions : null;
}

function isPlain(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}

type Done = (error?: unknown) => void;

const pool = { min: 0, max: 2 };
/** Each server skips the comment that is meant for the other. */
const readOnlyStatements = [
  'set session transaction read only',
  'set session /*!80017 max_execution_time = 10000 */ /*M! max_statement_time = 10 */',
];

/** Connects to MySQL or MariaDB, with read-only connections if requested. @throws CliError */
export function openMysql(configuration: Configuration, options: Options, isReadOnly: boolean): Promise<MikroORM> {
  const setUp = 'initSync' in MikroORM ? withKnex : withKysely;

  return openOrm({ ...options, ...setUp(configuration, isReadOnly ? readOnlyStatements : []) } as Options);
}

/** Options that run the statements on each new connection, after the application's own set-up. */
function withKysely(configuration: Configuration, statements: readonly string[]): object {
  const own = configuration.get('onCreateConnection' as never) as ((connection: unknown) => Promise<void>) | undefined;
  const onCreateConnection = async (connection: RawConnection) => {
    await own?.(connection);
    for (const sql of statements) {
      await connection.executeQuery({ sql, parameters: [] });
    }
  };

  return { pool, onCreateConnection };
}

/** The MikroORM 6 equivalent of `withKysely()`. */
function withKnex(configuration: Configuration, statements: readonly string[]): object {
  const { afterCreate: own = (_, done) => done() } = configuration.get('pool') as {
    readonly afterCreate?: (client: ThreadClient, done: Done) => void;
  };
  const runAll = (client: ThreadClient, [sql, ...later]: readonly string[], done: Done): Done => {
    return error => (error || sql === undefined ? done(error) : client.query(sql, runAll(client, later, done)));
  };

  return {
    pool: { ...pool, afterCreate: (client: ThreadClient, done: Done) => own(client, runAll(client, statements, done)) },
  };
}

/** Where a SQLite or libSQL database is. */
interface SqliteLocation {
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

/**
 * Rolls back the transaction that the connection's previous use left open, and begins a read-only one. No setting
 * outlives the transaction, so a pooler can't leak it to other clients.
 */
const begin = 'rollback; begin read only; set local statement_timeout = 10000';

/**
 * The fallback for poolers that reject startup parameters: begins a read-only transaction whenever a connection is
 * acquired from the pool, through MikroORM 7's `onReserveConnection`.
 */
function readOnlyOptions(configuration: { get(option: never): unknown }): Partial<Options> {
  const host = configuration.get('onReserveConnection' as never) as
    | ((connection: unknown) => Promise<void>)
    | undefined;
  const onReserveConnection = async (connection: RawConnection) => {
    await host?.(connection);
    await connection.executeQuery({ sql: begin, parameters: [] });
  };

  // Close idle connections quickly: each holds an open transaction, and so a server connection of the pooler.
  return { onReserveConnection, pool: { min: 0, max: 2, idleTimeoutMillis: 500 } } as unknown as Partial<Options>;
}

/** The MikroORM 6 equivalent of `readOnlyOptions()`. Call it after connecting. */
function beginReadOnlyWithKnex(orm: MikroORM): void {
  const client = knexClientOf<PgClient>(orm.em);
  if (client === undefined) {
    return;
  }

  const acquire = client.acquireConnection.bind(client);
  client.acquireConnection = async () => {
    const acquired = await acquire();
    await acquired.query(begin);
    return acquired;
  };
}
