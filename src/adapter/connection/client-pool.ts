import type { EntityManager } from '@mikro-orm/core';
import { nativeClientOf } from './native-client.ts';

/** What we use of a client of `pg`. */
export interface PostgresqlClient {
  /** A text, or a function that answers one; null: none. */
  password: unknown;
  connect(): Promise<void>;
  query(sql: string): Promise<unknown>;
  end(): Promise<void>;
  on(event: 'notification', listener: (message: { readonly channel: string; readonly payload?: string }) => void): void;
  on(event: 'error' | 'end', listener: (error?: unknown) => void): void;
  /** The socket, which alone can be given up where the server doesn't answer. */
  readonly connection: { readonly stream: { destroy(): void } };
}

/** A pool of such clients. */
export interface ClientPool {
  readonly max: number;
  readonly Client: new (settings: object) => PostgresqlClient;
  /** What its clients are made with; asked for each, as a password may change. */
  readonly settings: () => Promise<ClientSettings>;
}

export interface ClientSettings {
  /** May be a property that isn't enumerable. */
  readonly password?: unknown;
  readonly ssl?: unknown;
}

interface Connection6 {
  getKnex(): {
    readonly client: {
      /** None when it is closed. */
      readonly pool?: { readonly max: number };
      readonly driver: Pick<ClientPool, 'Client'>;
      /** A function where the password is one. */
      readonly config: { readonly connection: ClientSettings | ClientPool['settings'] };
    };
  };
}

interface Pool7 extends Pick<ClientPool, 'Client'> {
  readonly options: ClientSettings & { readonly max: number };
}

/** The database itself, in this process and with one connection. */
interface PGlite {
  readonly Client?: undefined;
}

interface Connection7 {
  readonly constructor: new (config: unknown, options: object, type: 'read') => Connection7;
  getNativeClient?(): Promise<Pool7 | PGlite>;
}

/** The pool beneath an ORM on PostgreSQL; null where the driver gives none (a Kysely that the host made itself). */
export async function clientPoolOf(em: EntityManager): Promise<ClientPool | null> {
  const connection = em.getConnection('write') as unknown as Partial<Connection6>;
  if (connection.getKnex === undefined) {
    return poolOf((await nativeClientOf(em)) as Pool7 | PGlite | undefined);
  }

  const { pool, driver, config } = connection.getKnex().client;
  const settings = async () => (typeof config.connection === 'function' ? config.connection() : config.connection);

  return pool === undefined ? null : { max: pool.max, Client: driver.Client, settings };
}

/** Another one, as MikroORM makes it by the ORM's options, for hosts whose Kysely is their own. Nothing is connected. */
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
