import type { EntityManager } from '@mikro-orm/core';
import { nativeClientOf } from './native-client.ts';
import { isThreadPool } from './mysql-clients.ts';

/** The part of a `pg` client that the library uses. */
export interface PostgresqlClient {
  /** A string, a function that returns one, or null for no password. */
  password: unknown;
  connect(): Promise<void>;
  query(sql: string): Promise<unknown>;
  end(): Promise<void>;
  on(event: 'notification', listener: (message: { readonly channel: string; readonly payload?: string }) => void): void;
  on(event: 'error' | 'end', listener: (error?: unknown) => void): void;
  /** The socket. Destroying it is the only way to disconnect from an unresponsive server. */
  readonly connection: { readonly stream: { destroy(): void } };
}

/** A pool of `pg` clients. */
export interface ClientPool {
  readonly max: number;
  readonly Client: new (settings: object) => PostgresqlClient;
  /** Returns the options for `new Client()`. Called for each new client, because the password may change. */
  readonly settings: () => Promise<ClientSettings>;
}

interface ClientSettings {
  /** May be non-enumerable, so a spread doesn't copy it. */
  readonly password?: unknown;
  readonly ssl?: unknown;
}

interface Connection6 {
  getKnex(): {
    readonly client: {
      /** Undefined after the ORM is closed. */
      readonly pool?: { readonly max: number };
      readonly driver: Pick<ClientPool, 'Client'>;
      /** A function if the password is a function. */
      readonly config: { readonly connection: ClientSettings | ClientPool['settings'] };
    };
  };
}

interface Pool7 extends Pick<ClientPool, 'Client'> {
  readonly options: ClientSettings & { readonly max: number };
}

/** What `getNativeClient()` returns for PGlite, an in-process PostgreSQL with a single connection and no pool. */
interface PGlite {
  readonly Client?: undefined;
}

interface Connection7 {
  readonly constructor: new (config: unknown, options: object, type: 'read') => Connection7;
  getNativeClient?(): Promise<Pool7 | PGlite>;
}

/** The PostgreSQL pool of an ORM. Null if the driver exposes none, as with an application-supplied Kysely. */
export async function clientPoolOf(em: EntityManager): Promise<ClientPool | null> {
  const connection = em.getConnection('write') as unknown as Partial<Connection6>;
  if (connection.getKnex === undefined) {
    return poolOf((await nativeClientOf(em)) as Pool7 | PGlite | undefined);
  }

  const { pool, driver, config } = connection.getKnex().client;
  const settings = async () => (typeof config.connection === 'function' ? config.connection() : config.connection);

  return pool === undefined ? null : { max: pool.max, Client: driver.Client, settings };
}

/** The size of the ORM's pool. Null if the driver exposes none, or it has no limit. */
export async function poolSizeOf(em: EntityManager): Promise<number | null> {
  const pool = await nativeClientOf(em);
  return isThreadPool(pool) ? pool.config.connectionLimit || null : ((await clientPoolOf(em))?.max ?? null);
}

/** Builds a second pool from the ORM's options, for applications that supply their own Kysely. Opens no connection. */
export async function unusedPoolOf(em: EntityManager): Promise<ClientPool | null> {
  const { constructor: Connection } = em.getConnection('write') as unknown as Connection7;
  const unused = new Connection(em.config, { driverOptions: {} }, 'read');

  return poolOf(await unused.getNativeClient?.());
}

function poolOf(pool: Pool7 | PGlite | undefined): ClientPool | null {
  return pool?.Client === undefined
    ? null
    : { max: pool.options.max, Client: pool.Client, settings: () => Promise.resolve(pool.options) };
}
