import type { EntityManager } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Row } from '../sql/statement.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';

/** A Kysely instance or a MikroORM 7 transaction. */
export interface Kysely {
  getExecutor(): { provideConnection<T>(work: (connection: RawConnection) => Promise<T>): Promise<T> };
}

/** Kysely's wrapper of one database connection. It stays the same object, so it can key per-connection state. */
export interface RawConnection {
  executeQuery(
    query: { readonly sql: unknown; readonly parameters: readonly unknown[] },
    options?: object,
  ): Promise<{ readonly rows: Row[] }>;
}

/**
 * The native client under MikroORM 7: a `pg` pool or, from 7.2 on, a `mysql2` pool or a better-sqlite3 database.
 * Undefined if the driver exposes none (MikroORM 6, an application-supplied Kysely) or can't provide it at the moment.
 */
export async function nativeClientOf(em: EntityManager): Promise<object | undefined> {
  const connection = em.getConnection('write') as unknown as { getNativeClient?(): Promise<object> };
  const client = hasHiddenPool(em) ? hiddenPoolOf(em) : connection.getNativeClient?.();

  return client?.catch(() => undefined);
}

/** The PostgreSQL connection of MikroORM 7.0 and 7.1. */
interface Connection {
  readonly options: { readonly driverOptions?: unknown };
  ensureConnection(): Promise<void>;
  getClient(): Kysely;
  createKyselyDialect(poolOptions: object): { createDriver(): { init(): Promise<void>; destroy(): Promise<void> } };
  /** Present only on the connection classes that create a pool. */
  mapOptions?: unknown;
  /** Present from MikroORM 7.2 on. */
  getNativeClient?: unknown;
}

interface Pool {
  connect: (this: Pool, ...args: unknown[]) => unknown;
}

/** Keyed by Kysely client, because a reopened ORM has a new pool. */
const pools = new WeakMap<Kysely, Promise<Pool | undefined>>();
/** Serializes pool lookups, because they all patch the same prototype. */
let lastLookup: Promise<unknown> = Promise.resolve();

/** Whether this is MikroORM 7.0 or 7.1 with a `pg` pool that the ORM created itself. */
export function hasHiddenPool(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as Partial<Connection>;
  if (connection.getNativeClient || !connection.createKyselyDialect || !connection.mapOptions) {
    return false;
  }
  // The pool is found through features of `pg`, the only driver with notifications.
  if (!sqlDialectOf(em).hasNotifications) {
    return false;
  }

  return isPlainOptions(connection.options?.driverOptions ?? em.config.get('driverOptions'));
}

/** Whether `driverOptions` leaves the pool to the ORM: it is no Kysely instance, dialect or function. */
export function isPlainOptions(given: unknown): boolean {
  return typeof given === 'object' && !('createDriver' in given!) && !('getExecutor' in given!);
}

/**
 * Finds the pool that MikroORM 7.0 and 7.1 keep in a private field of Kysely. Uses no connection, so it also works when
 * the pool is exhausted.
 */
async function hiddenPoolOf(em: EntityManager): Promise<object | undefined> {
  const connection = em.getConnection('write') as unknown as Connection;
  await connection.ensureConnection();
  const client = connection.getClient();

  if (!pools.has(client)) {
    const lookup = lastLookup.then(async () => poolOf(client, await poolPrototypeOf(connection)));
    lastLookup = lookup.catch(() => undefined);
    pools.set(client, lookup);
  }

  return pools.get(client);
}

/**
 * Finds the `Pool` prototype of the driver's `pg`, which may be a separate copy. Creates a second pool that never
 * connects: when it ends, it calls its `log` option with itself as `this`.
 */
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

/** Finds Kysely's pool: asks for a connection, and records the `this` of the `connect()` call, which it rejects. */
async function poolOf(client: Kysely, prototype: Pool): Promise<Pool | undefined> {
  const interception = new AsyncLocalStorage<Pool[]>();
  const found: Pool[] = [];
  const { connect } = prototype;

  prototype.connect = function (...args) {
    return interception.getStore()?.push(this) ? Promise.reject(new Error('intercepted')) : connect.apply(this, args);
  };
  await Promise.allSettled([interception.run(found, () => client.getExecutor().provideConnection(async () => {}))]);
  prototype.connect = connect;
  interception.disable();

  return found[0];
}
