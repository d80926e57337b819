import type { EntityManager } from '@mikro-orm/core';
import { ConnectionTimeoutError, SchemaMissingError } from '../../core/basics/errors.ts';
import { setNodeTimer } from '../../core/loops/waiting.ts';
import type { Kysely } from '../drivers/kysely.ts';
import { unobserved } from '../patches/observe-callback.ts';
import { knexClientOf, ormConnectionOf } from '../drivers/mikro-orm.ts';
import { isSchemaMissing, withCitusAdvice, withoutData } from '../sql/database-errors.ts';
import type { DatabaseSetup, SqlDialect } from '../sql/dialect.ts';
import { searchedSchema } from '../sql/searched-schema.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { runnerOf, type Row, type Run, type Statement } from '../sql/statement.ts';
import type { PreparedStatements, SendOptions } from './prepared-statements.ts';
import { sendHidden } from './query-log.ts';

/** Sends statements in the given transaction, or else on any connection. */
export function runOn(em: EntityManager, transaction: unknown, prepared: PreparedStatements | null): Run {
  return runnerOf(statement =>
    send(em, statement, prepared, {
      on: transaction as Kysely | undefined,
      sendUnprepared: () => runSql(em, transaction, statement),
    }),
  );
}

/**
 * Sends statements on any connection, and calls `onAcquired` once it is checked out. On MikroORM 6, which checks it out
 * inside the statement, `onAcquired` is called immediately.
 */
export function runWithAcquireHook(
  em: EntityManager,
  onAcquired: () => void,
  prepared: PreparedStatements | null,
): Run {
  return runnerOf(statement =>
    send(em, statement, prepared, {
      onAcquired,
      sendUnprepared: () => sendWhenAcquired(em, onAcquired, statement),
    }),
  );
}

function send(
  em: EntityManager,
  statement: Statement,
  prepared: PreparedStatements | null,
  options: SendOptions,
): Promise<Row[]> {
  return statement.isPrepared && prepared !== null
    ? prepared.send(statement, options).then(withNumbers, error => throwMapped(em, statement, error))
    : options.sendUnprepared();
}

function sendWhenAcquired(em: EntityManager, onAcquired: () => void, statement: Statement): Promise<Row[]> {
  const send = async (connection: unknown) => {
    onAcquired();
    return runSql(em, connection, statement);
  };

  return ormConnectionOf(em).getClient !== undefined ? withConnection(em, send) : send(undefined);
}

/**
 * The SQL driver API common to MikroORM 6 and 7. It bypasses the EntityManager: no flush, subscribers, context
 * resolution or replicas.
 */
interface SqlDriver {
  execute(sql: string, params: readonly unknown[], method: 'all', transaction: unknown, log?: object): Promise<Row[]>;
  execute(sql: string, params: readonly unknown[], method: 'run', transaction: unknown, log?: object): Promise<Row>;
}

/**
 * Sends a statement on the library's tables in the given transaction or connection, or on any connection if that is
 * undefined.
 *
 * @throws SchemaMissingError
 */
function runSql(em: EntityManager, transaction: unknown, statement: Statement): Promise<Row[]> {
  const driver = em.getDriver() as unknown as SqlDriver;
  const sender = senders.get(driver) ?? senderOf(sqlDialectOf(em));
  senders.set(driver, sender);

  return statement.isHidden
    ? sendHidden(em, statement, log => sender(em, transaction, statement, log))
    : sender(em, transaction, statement);
}

/**
 * @param em passed with each call, so that a sender retains no request's EntityManager
 * @param log the ORM's logger context
 */
type Sender = (em: EntityManager, transaction: unknown, statement: Statement, log?: object) => Promise<Row[]>;

const senders = new WeakMap<SqlDriver, Sender>();

/** See `SqlDialect.inlineValue`. The check uses the statement's own connection, which may be the pool's last. */
function senderOf(dialect: SqlDialect): Sender {
  const { inlineValue } = dialect;
  if (inlineValue === undefined) {
    return (em, transaction, statement, log) => execute(em, transaction, statement, statement.params, log);
  }

  let setup: DatabaseSetup | undefined;
  const send: Sender = (em, transaction, statement, log) =>
    execute(em, transaction, statement, statement.params.map(inlineValue), log);

  return async (em, transaction, statement, log) => {
    setup ??= await dialect.setup(runnerOf(check => send(em, transaction, check)));

    // The driver's errors quote the statement with its values.
    return send(em, transaction, setup.rewrite?.(statement) ?? statement, log).catch((error: unknown) => {
      withoutData(error instanceof SchemaMissingError ? error.cause : error);
      throw error;
    });
  };
}

function execute(
  em: EntityManager,
  transaction: unknown,
  statement: Statement,
  params: readonly unknown[],
  log: object | undefined,
): Promise<Row[]> {
  const driver = em.getDriver() as unknown as SqlDriver;
  const { sql, isCounted } = statement;
  const count = async () => {
    const { affectedRows, insertId = 0 } = await driver.execute(sql, params, 'run', transaction, log);
    return [{ affected_rows: Number(affectedRows), insert_id: Number(insertId) }];
  };

  return withErrorMapping(
    em,
    () => statement,
    () => unobserved(isCounted ? count : () => driver.execute(sql, params, 'all', transaction, log)),
  );
}

/**
 * @param sent returns the statement, which a batch builds only once it has a connection
 * @throws SchemaMissingError if a table or column doesn't exist
 */
export async function withErrorMapping(
  em: EntityManager,
  sent: () => Statement,
  send: () => Promise<Row[]>,
): Promise<Row[]> {
  try {
    return withNumbers(await send());
  } catch (error) {
    return throwMapped(em, sent(), error);
  }
}

function throwMapped(em: EntityManager, { sql }: Statement, error: unknown): never {
  throw isSchemaMissing(error)
    ? new SchemaMissingError({ cause: error, searched: searchedSchema(em, sql) })
    : withCitusAdvice(error);
}

/**
 * Converts BigInts, which the application may have enabled in its driver, to numbers. The library's values fit a number
 * and are serialized to JSON, which has no BigInt.
 */
function withNumbers(rows: Row[]): Row[] {
  // MikroORM 6 doesn't return an array for a statement without a result set.
  for (const row of Array.isArray(rows) ? (rows as Array<Record<string, unknown>>) : []) {
    for (const column in row) {
      if (typeof row[column] === 'bigint') {
        row[column] = Number(row[column]);
      }
    }
  }

  return rows;
}

/** Checks out one connection, without a transaction. MikroORM's driver takes it in the place of a transaction. */
async function withConnection<T>(em: EntityManager, work: (connection: unknown) => Promise<T>): Promise<T> {
  const connections = ormConnectionOf(em);
  await connections.ensureConnection();
  if (connections.getClient !== undefined) {
    return connections.getClient().connection().execute(work);
  }

  const { client } = connections.getKnex();
  const connection = await client.acquireConnection();
  const pinned = { transacting: true, acquireConnection: async () => connection, releaseConnection: async () => {} };

  try {
    return await work({ client: Object.assign(Object.create(client) as object, pinned) });
  } finally {
    await client.releaseConnection(connection);
  }
}

/** Like `withConnection`, for a connection that outlives the call. */
export function checkOut(em: EntityManager): Promise<{ connection: unknown; release: () => Promise<void> }> {
  return new Promise((resolve, reject) => {
    const released: Promise<void> = withConnection(em, connection => {
      return new Promise<void>(done => resolve({ connection, release: () => (done(), released) }));
    }).catch(reject);
  });
}

/** How long to wait for a pooled connection, and the call (such as `submit()`) that the timeout error names. */
export interface AcquireTimeout {
  readonly ms: number;
  readonly operation: string;
  /** Ends the wait early, with the signal's reason. It must not be aborted yet. */
  readonly signal?: AbortSignal;
  /** Schedules `onTimeout` after `ms` and returns a function that cancels it. @default a Node timer */
  readonly setTimer?: (ms: number, onTimeout: () => void) => () => void;
}

/**
 * Applies a timeout to acquiring a connection, but not to the work on it, such as a lock wait. Without it, a call would
 * wait forever while the application holds the only connection with `em.begin()` on a forked EntityManager, a
 * transaction that the library can't detect. `start` calls `onAcquired` as soon as it has its connection. After the
 * timeout `onAcquired` throws, so that no statement is sent for a call that has already been rejected.
 *
 * @throws ConnectionTimeoutError
 */
export function withAcquireTimeout<T>(
  { ms, operation, signal, setTimer = setNodeTimer }: AcquireTimeout,
  start: (onAcquired: () => void) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let isAcquired = false;
    let refusal: { readonly error: Error } | undefined;
    const refuse = (error: Error) => {
      if (!isAcquired) reject((refusal ??= { error }).error);
    };
    const cancelTimer = setTimer(ms, () => refuse(new ConnectionTimeoutError(operation)));
    const onAbort = () => {
      cancelTimer();
      refuse(signal!.reason as Error);
    };
    const cancel = () => {
      cancelTimer();
      signal?.removeEventListener('abort', onAbort);
    };
    signal?.addEventListener('abort', onAbort);

    const onAcquired = () => {
      isAcquired = true;
      cancel();
      if (refusal !== undefined) {
        throw refusal.error;
      }
    };
    start(onAcquired).then(
      result => (cancel(), resolve(result)),
      (error: Error) => (cancel(), reject(error)),
    );
  });
}

/**
 * Throws if the ORM is closed. MikroORM 7 would reconnect for any statement, and the new connections would keep the
 * process alive.
 *
 * @throws Error
 */
export function assertOrmOpen(em: EntityManager): void {
  if (isClosed(em)) {
    throw new Error('The ORM is closed: make this call, and await it, before `orm.close()`.');
  }
}

export function isClosed(em: EntityManager): boolean {
  const { connected, options } = ormConnectionOf(em);
  return isKnexPoolClosed(em) || (connected === false && !('dbName' in options));
}

/** Whether all queries share one connection, as on SQLite and PGlite. */
export function hasOneConnection(em: EntityManager): boolean {
  return sqlDialectOf(em).hasOneWriter || em.getDriver().getDependencies().includes('@electric-sql/pglite');
}

/** Whether the ORM is open. A statement after `close()` would make MikroORM 7 reconnect. */
export function isConnected(em: EntityManager): boolean {
  const connection = ormConnectionOf(em);
  return connection.connected !== false && !isKnexPoolClosed(em);
}

/**
 * Whether a MikroORM 6 ORM is closed or closing, that is, its knex pool is destroyed or gone. A call in flight at that
 * moment never settles, and a call made while the pool is draining waits for a minute.
 */
function isKnexPoolClosed(em: EntityManager): boolean {
  const knex = knexClientOf(em);
  return knex !== undefined && (knex.pool?.destroyed ?? true);
}
