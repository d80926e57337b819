import type { EntityManager } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import { runDetached } from '../../core/loops/async-context.ts';
import { derivingMethods, type Kysely, type KyselyClass } from '../drivers/kysely.ts';
import { hasPlainOptions, knexClientOf, ormConnectionOf, poolKeyOf, type Connection7 } from '../drivers/mikro-orm.ts';
import type { PgPool } from '../drivers/pg.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';

/**
 * The native client under MikroORM 7: a `pg` pool or, from 7.2 on, a `mysql2` pool or a better-sqlite3 database.
 * Undefined if the driver exposes none (MikroORM 6, an application-supplied Kysely) or can't provide it at the moment.
 */
export function nativeClientOf(em: EntityManager): Promise<object | undefined> {
  const key = poolKeyOf(em);
  return (key && nativeClients.get(key)) ?? findNativeClient(em, key);
}

/** Each transaction asks several times, and the ORM's answer takes about ten promises. */
const nativeClients = new WeakMap<object, Promise<object>>();

async function findNativeClient(em: EntityManager, key: object | undefined): Promise<object | undefined> {
  const lookup = hasHiddenPool(em) ? hiddenPoolOf(em) : ormConnectionOf(em).getNativeClient?.();
  const client = await lookup?.catch(() => undefined);
  if (client !== undefined && key !== undefined) {
    // A promise retains the async context that created it, and with it a request's EntityManager.
    nativeClients.set(
      key,
      runDetached(() => Promise.resolve(client)),
    );
  }

  return client;
}

/** The connection pool: knex's with MikroORM 6 (undefined once closed), and the driver's pool or SQLite database with 7. */
export function driverPoolOf(em: EntityManager): Promise<object | undefined> {
  const knex = knexClientOf(em);
  return knex === undefined ? nativeClientOf(em) : Promise.resolve(knex.pool);
}

/** Keyed by Kysely client, because a reopened ORM has a new pool. */
const pools = new WeakMap<Kysely, Promise<PgPool | undefined>>();
/** Serializes pool lookups, because they all patch the same prototype. */
let lastLookup: Promise<unknown> = Promise.resolve();

/** Whether this is MikroORM 7.0 or 7.1 with a `pg` pool that the ORM created itself. */
export function hasHiddenPool(em: EntityManager): boolean {
  const connection = ormConnectionOf(em);
  if (connection.getClient === undefined || connection.getNativeClient || !connection.mapOptions) {
    return false;
  }
  // The pool is found through features of `pg`, the only driver with notifications.
  if (!sqlDialectOf(em).hasNotifications) {
    return false;
  }

  return hasPlainOptions(em);
}

/**
 * Finds the pool that MikroORM 7.0 and 7.1 keep in a private field of Kysely. Uses no connection, so it also works when
 * the pool is exhausted.
 */
async function hiddenPoolOf(em: EntityManager): Promise<object | undefined> {
  const connection = ormConnectionOf(em) as Connection7;
  await connection.ensureConnection();
  const client = connection.getClient();

  if (!pools.has(client)) {
    const lookup = lastLookup.then(async () => interceptPool(client, await poolPrototypeOf(connection)));
    lastLookup = lookup.catch(() => undefined);
    pools.set(client, lookup);
  }

  return pools.get(client);
}

/**
 * Finds the `Pool` prototype of the driver's `pg`, which may be a separate copy. Creates a second pool that never
 * connects: when it ends, it calls its `log` option with itself as `this`.
 */
async function poolPrototypeOf(connection: Connection7): Promise<PgPool> {
  const seen: PgPool[] = [];
  const log = function (this: PgPool) {
    seen.push(this);
  };
  const driver = connection.createKyselyDialect({ log }).createDriver();
  await driver.init();
  await driver.destroy();

  return Object.getPrototypeOf(seen[0]) as PgPool;
}

/** Finds Kysely's pool: asks for a connection, and records the `this` of the `connect()` call, which it rejects. */
async function interceptPool(client: Kysely, prototype: PgPool): Promise<PgPool | undefined> {
  const interception = new AsyncLocalStorage<PgPool[]>();
  const found: PgPool[] = [];
  const { connect } = prototype;

  prototype.connect = function (...args) {
    return interception.getStore()?.push(this) ? Promise.reject(new Error('intercepted')) : connect.apply(this, args);
  };
  await Promise.allSettled([interception.run(found, () => client.getExecutor().provideConnection(async () => {}))]);
  prototype.connect = connect;
  interception.disable();

  return found[0];
}

/**
 * What the transactions of a Kysely version need:
 *
 * - `fixed`: an ending transaction and its savepoints refuse statements, and a failed rollback releases the connection
 *   (0.29.7 and later; MikroORM 7.2.5 has 0.29.6, and 7.2.16 has 0.29.10).
 * - `unfixed`: they need the patches for that.
 * - `unknown`: they lack a method that the patches replace.
 */
type KyselyStatus = 'fixed' | 'unfixed' | 'unknown';

const executorMethods = ['executeQuery', 'provideConnection', 'withConnectionProvider', ...derivingMethods];
const transactionMethods = ['commit', 'releaseSavepoint', 'rollbackToSavepoint'];

const statuses = new WeakMap<object, Promise<KyselyStatus>>();

/**
 * Tests Kysely's behaviour once, on a driver without a database. MikroORM's version wouldn't tell, because an
 * application can override the version of Kysely, or supply an instance of another copy.
 *
 * @param kysely an instance or a transaction
 */
export function kyselyStatusOf(kysely: object): Promise<KyselyStatus> {
  let status = statuses.get(kysely.constructor);
  if (status === undefined) {
    status = probe(kysely).catch(() => 'unknown');
    statuses.set(kysely.constructor, status);
  }

  return status;
}

async function probe(kysely: object): Promise<KyselyStatus> {
  const calls: string[] = [];
  const transaction = await new (kyselyClassOf(kysely))({ dialect: recordingDialect(calls) })
    .startTransaction()
    .execute();
  const savepoint = await transaction.savepoint('probe').execute();
  if (!hasMethods(transaction, transactionMethods) || !hasMethods(transaction.getExecutor(), executorMethods)) {
    return 'unknown';
  }

  const send = async (on: Kysely) => on.getExecutor().executeQuery({ sql: '', parameters: [] });
  await Promise.allSettled([transaction.rollback().execute(), send(transaction), send(savepoint)]);
  // Kysely releases the connection in the background, within a few microtasks. A timer could be faked by tests.
  for (let tick = 0; tick < 20; tick++) await Promise.resolve();

  return calls.join() === 'release' ? 'fixed' : 'unfixed';
}

/** The class `Kysely` itself. Transactions and the application's subclasses have other constructors. */
function kyselyClassOf(kysely: object): KyselyClass {
  const parent = Object.getPrototypeOf(kysely) as object;
  return 'startTransaction' in parent ? kyselyClassOf(parent) : (kysely.constructor as KyselyClass);
}

function recordingDialect(calls: string[]): object {
  const succeed = async () => {};
  const driver = {
    init: succeed,
    acquireConnection: async () => ({ executeQuery: async () => (calls.push('statement'), { rows: [] }) }),
    beginTransaction: succeed,
    savepoint: succeed,
    rollbackTransaction: () => Promise.reject(new Error('The rollback has failed.')),
    releaseConnection: async () => void calls.push('release'),
  };

  return { createDriver: () => driver, createQueryCompiler: () => ({}), createAdapter: () => ({}) };
}

export function hasMethods(target: unknown, names: readonly string[]): boolean {
  return names.every(name => typeof (target as Record<string, unknown> | undefined)?.[name] === 'function');
}
