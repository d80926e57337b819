import type { EntityManager } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Kysely } from './prepared-statements.ts';

/** The PostgreSQL connection of MikroORM 7.0 and 7.1. */
interface Connection {
  readonly options: { readonly driverOptions?: unknown };
  ensureConnection(): Promise<void>;
  getClient(): Kysely;
  createKyselyDialect(poolOptions: object): { createDriver(): { init(): Promise<void>; destroy(): Promise<void> } };
  /** Only the connection that uses `pg` has it. */
  mapOptions?: unknown;
  /** From 7.2 on. */
  getNativeClient?: unknown;
}

interface Pool {
  connect: (this: Pool, ...args: unknown[]) => unknown;
}

/** By Kysely client: an ORM that was closed and opened again has another pool. */
const pools = new WeakMap<Kysely, Promise<Pool | undefined>>();
/** The searches patch one prototype, so they run one after the other. */
let lastSearch: Promise<unknown> = Promise.resolve();

/** Whether this is MikroORM 7.0 or 7.1 with a pool of `pg` that it has made itself. */
export function hasHiddenPool(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as Partial<Connection>;
  if (connection.getNativeClient || !connection.createKyselyDialect || !connection.mapOptions) {
    return false;
  }

  const given = (connection.options?.driverOptions ?? em.config.get('driverOptions')) as object;
  return typeof given === 'object' && !('createDriver' in given) && !('getExecutor' in given);
}

/** The pool that MikroORM 7.0 and 7.1 keep in a private field of Kysely. Uses no connection, so it works with a full pool. */
export async function hiddenPoolOf(em: EntityManager): Promise<object | undefined> {
  const connection = em.getConnection('write') as unknown as Connection;
  await connection.ensureConnection();
  const client = connection.getClient();

  if (!pools.has(client)) {
    const search = lastSearch.then(async () => poolOf(client, await poolPrototypeOf(connection)));
    lastSearch = search.catch(() => undefined);
    pools.set(client, search);
  }

  return pools.get(client);
}

/** The driver may have its own copy of `pg`. A second pool, which never connects, calls its `log` option as a method when it ends. */
async function poolPrototypeOf(connection: Connection): Promise<Pool> {
  const seen: Pool[] = [];
  const log = function (this: Pool) {
    seen.push(this);
  };
  const driver = connection.createKyselyDialect({ log }).createDriver();
  await driver.init();
  await driver.destroy();

  return Object.getPrototypeOf(seen[0]) as Pool;
}

/** Asks Kysely for a connection, and intercepts that one call of `connect()`. */
async function poolOf(client: Kysely, prototype: Pool): Promise<Pool | undefined> {
  const asked = new AsyncLocalStorage<Pool[]>();
  const found: Pool[] = [];
  const { connect } = prototype;

  prototype.connect = function (...args) {
    return asked.getStore()?.push(this) ? Promise.reject(new Error('intercepted')) : connect.apply(this, args);
  };
  await Promise.allSettled([asked.run(found, () => client.getExecutor().provideConnection(async () => {}))]);
  prototype.connect = connect;
  asked.disable();

  return found[0];
}
