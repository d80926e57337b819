import { MikroORM, type Configuration, type Options } from '@mikro-orm/core';
import { opened } from './opened.ts';
import { beginReadOnlyWithKnex, readOnlyOptions } from './read-only-transactions.ts';

interface ClientOptions {
  readonly options?: string;
  readonly connectionString?: string;
}

const isOf6 = 'initSync' in MikroORM;
const patienceMs = 10_000;
const readOnly = `-c default_transaction_read_only=on -c statement_timeout=${patienceMs}`;

/** Connects to PostgreSQL, with read-only connections if requested. @throws CliError */
export async function openOnServer(
  configuration: Configuration,
  options: Options,
  isReadOnly: boolean,
): Promise<MikroORM> {
  if (!isReadOnly) {
    return opened({ ...options, ...serverOptions(configuration) });
  }

  if (acceptsStartupOptions(configuration)) {
    try {
      return await opened({ ...options, ...serverOptions(configuration, readOnly) });
    } catch (error) {
      // PgBouncer rejects startup parameters that it doesn't know.
      if (!(error as Error).message.includes('unsupported startup parameter')) {
        throw error;
      }
    }
  }
  const orm = await opened({ ...options, ...serverOptions(configuration), ...readOnlyOptions(configuration) });
  beginReadOnlyWithKnex(orm);

  return orm;
}

/** In `pg`, an `options` parameter in the connection string overrides the client's `options` setting. */
function acceptsStartupOptions(configuration: Configuration): boolean {
  const own = clientOptionsOf(configuration);
  return own !== null && !/[?&]options=/.test(own.connectionString ?? '');
}

function serverOptions(configuration: Configuration, startup = ''): Partial<Options> {
  const own = clientOptionsOf(configuration);
  const pool = { min: 0, max: 2 };
  if (own === null) {
    return { pool };
  }

  const settings = {
    ...own,
    connectionTimeoutMillis: patienceMs,
    // `pg` reads PGOPTIONS only if it gets no `options`.
    ...(startup !== '' && { options: `${own.options || process.env.PGOPTIONS || ''} ${startup}`.trim() }),
  };

  return { pool, driverOptions: isOf6 ? { ...configuration.get('driverOptions'), connection: settings } : settings };
}

/** What the application passes to the `pg` client. Null if that can't be extended: a function, a string, a client or a dialect. */
function clientOptionsOf(configuration: Configuration): ClientOptions | null {
  const given: unknown = configuration.get('driverOptions');
  const own = isOf6 && isPlain(given) ? ((given as { readonly connection?: unknown }).connection ?? {}) : given;

  return isPlain(own) ? own : null;
}

function isPlain(value: unknown): value is object {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
}
