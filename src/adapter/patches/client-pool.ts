import type { EntityManager } from '@mikro-orm/core';
import { knexClientOf, ormConnectionOf } from '../drivers/mikro-orm.ts';
import { isThreadPool } from '../drivers/mysql2.ts';
import type { PgClientClass, PgPool, PgSettings } from '../drivers/pg.ts';
import { nativeClientOf } from './native-client.ts';

/** The size and settings of a pool of `pg` clients, on either major of MikroORM. */
export interface ClientPool {
  readonly max: number;
  readonly Client: PgClientClass;
  /** Returns the options for `new Client()`. Called for each new client, because the password may change. */
  readonly settings: () => Promise<PgSettings>;
}

/** The PostgreSQL pool of an ORM. Null if the driver exposes none, as with an application-supplied Kysely. */
export async function clientPoolOf(em: EntityManager): Promise<ClientPool | null> {
  const knex = knexClientOf(em);
  if (knex === undefined) {
    return fromPgPool(await nativeClientOf(em));
  }

  const { pool, driver, config } = knex;
  const settings = async () => (typeof config.connection === 'function' ? config.connection() : config.connection);

  return pool === undefined ? null : { max: pool.max, Client: driver!.Client!, settings };
}

/** The size of the ORM's pool. Null if the driver exposes none, or it has no limit. */
export async function poolSizeOf(em: EntityManager): Promise<number | null> {
  const pool = await nativeClientOf(em);
  return isThreadPool(pool) ? pool.config.connectionLimit || null : ((await clientPoolOf(em))?.max ?? null);
}

/** Builds a second pool from the ORM's options, for applications that supply their own Kysely. Opens no connection. */
export async function unusedPoolOf(em: EntityManager): Promise<ClientPool | null> {
  const { constructor: Connection } = ormConnectionOf(em);
  const unused = new Connection(em.config, { driverOptions: {} }, 'read');

  return fromPgPool(await unused.getNativeClient?.());
}

/** Null for PGlite, an in-process PostgreSQL whose native client is its single connection. */
function fromPgPool(client: object | undefined): ClientPool | null {
  const pool = client as PgPool | undefined;
  return pool?.Client === undefined
    ? null
    : { max: pool.options.max, Client: pool.Client, settings: () => Promise.resolve(pool.options) };
}
