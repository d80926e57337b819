import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import { openOrm } from './open-orm.ts';
import { beginReadOnlyWithKnex, readOnlyOptions } from './read-only-transactions.ts';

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
