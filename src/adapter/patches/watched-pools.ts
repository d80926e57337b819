// Shows the pools of `pg` 8, `mysql2` 3 and knex 3 to `SilenceWatch`. None of them limits the wait for an answer, or has
// a public way to list its connections.
import type { EntityManager } from '@mikro-orm/core';
import { nextTurn } from '../../core/loops/waiting.ts';
import { isTarnPool, type KnexClient, type TarnLogin, type TarnPool } from '../drivers/knex.ts';
import { knexClientOf, replicasOf } from '../drivers/mikro-orm.ts';
import { isThreadClient, isThreadPool, threadSocketOf, type ThreadClient, type ThreadPool } from '../drivers/mysql2.ts';
import { activeQueryOf, isPgPool, pgSocketOf, type PgClient, type PgPool } from '../drivers/pg.ts';
import { bytesSentBy, type DriverSocket } from '../drivers/socket.ts';
import { askMysql, identifyServer } from '../silence/mysql-sessions.ts';
import { askPostgresql } from '../silence/postgresql-sessions.ts';
import { silenceReportOf, type SilenceReport } from '../silence/silence-report.ts';
import { SilenceWatch } from '../silence/silence-watch.ts';
import {
  timeoutError,
  type ConnectionState,
  type Holder,
  type Question,
  type WatchedPool,
} from '../silence/watched-pool.ts';
import { beginsTransaction } from '../sql/statement-patterns.ts';
import { checkoutOf, closeSocket, isGivenUp, recordCheckouts, type PooledClient } from './connection-holders.ts';
import { statementsOf } from './mysql-clients.ts';
import { knexLoginOf, mysql2LoginOf, passwordFunctionOf, withCurrentPassword } from './side-logins.ts';

type AnyWatch = Pick<SilenceWatch<object>, 'checkoutBegan' | 'checkoutEnded'>;

/** Undefined for a pool whose private fields are missing, which `missingPatches()` reports. */
const watches = new WeakMap<object, AnyWatch | undefined>();

/** Records who holds the connections of the primary's pool, and watches them for silence. */
export function watchForSilence(em: EntityManager, pool: object): void {
  const report = silenceReportOf(em.getDriver());
  const view = viewOf(pool, report, knexClientOf(em), passwordFunctionOf(em));
  const watch = view && new SilenceWatch(view, report);

  watches.set(pool, watch);
  report.hasWatch = watch !== undefined;
  followCheckouts(pool, watch);
  for (const replica of replicasOf(em)) {
    const found = replica.getNativeClient?.() ?? Promise.resolve(replica.getKnex?.().client.pool);
    // The replica's first statement reports why it has no pool.
    found.then(replicaPool => watchReplica(replicaPool, report)).catch(() => {});
  }
}

/** Undefined if the pool isn't watched. */
export function silenceWatchOf(pool: object | undefined): AnyWatch | undefined {
  return pool && watches.get(pool);
}

/** Whether the pool has the private fields that the watch reads. */
export function canWatch(pool: object): boolean {
  if (isThreadPool(pool)) {
    return ['_freeConnections', '_closed'].every(field => field in pool);
  }

  const fields = isTarnPool(pool) ? ['used', 'free', 'pendingCreates'] : ['_clients', '_idle', '_remove'];
  return fields.every(field => field in pool);
}

function followCheckouts(pool: object, watch: AnyWatch | undefined): void {
  recordCheckouts(pool, {
    began: () => watch?.checkoutBegan(),
    ended({ isLibrary, borrower }, client) {
      watch?.checkoutEnded();
      if (client === undefined) return;

      if (isThreadClient(client)) identifyServer(client);
      else if (!isLibrary) followTransactions(client);
      borrower?.borrowed(client);
    },
  });
}

/** The address of a replica usually leads to several servers, so none is asked, and the watch only warns. */
function watchReplica(pool: object | undefined, report: SilenceReport): void {
  const view = pool === undefined || watches.has(pool) ? undefined : viewOf(pool, report, undefined, undefined);
  if (view !== undefined) {
    delete view.ask;
    const watch = new SilenceWatch(view, report);
    watches.set(pool!, watch);
    recordCheckouts(pool!, { began: () => watch.checkoutBegan(), ended: () => watch.checkoutEnded() });
  }
}

/** Call it once for each pool, because it adds listeners. */
function viewOf(
  pool: object,
  report: SilenceReport,
  knex: KnexClient | undefined,
  password: (() => Promise<unknown>) | undefined,
): WatchedPool<object> | undefined {
  if (!canWatch(pool)) {
    return undefined;
  }
  if (isThreadPool(pool)) {
    endDespiteLosses(pool, report);
    return threadPoolView(pool, password);
  }

  return isTarnPool<PooledClient>(pool) ? tarnPoolView(pool, knex!) : isPgPool(pool) ? pgPoolView(pool) : undefined;
}

function pgPoolView(pool: PgPool): WatchedPool<PgClient> {
  const ages = new SessionAges();
  const server = { Client: pool.Client, settings: () => Promise.resolve(pool.options), ageOf: ages.of };
  pool.on('connect', ages.loggedIn);

  return {
    isClosing: () => pool.ending,
    connections: () => pool._clients!,
    stateOf: pgStateOf,
    close(client, error) {
      if (activeQueryOf(client)?.state !== undefined) endCursorWith(client);
      closeSocket(client, error);
    },
    dropIfIdle(client) {
      if (pool._idle!.some(idle => idle.client === client)) {
        pool._remove!(client);
        // An error would reach the application's listener on the pool.
        pgSocketOf(client)?.destroy();
      }
    },
    ask: ended => askPostgresql(server, ended),
  };
}

/** Kysely awaits the close of a stream's cursor, and pg-cursor 2 waits for the server even if the connection has ended. */
function endCursorWith(client: PgClient): void {
  client.once('end', () => void nextTurn().then(() => client.connection.emit('readyForQuery', { status: 'I' })));
}

function threadPoolView(pool: ThreadPool, password: (() => Promise<unknown>) | undefined): WatchedPool<ThreadClient> {
  return {
    isClosing: () => pool._closed!,
    connections: () => pool._allConnections.toArray(),
    stateOf: threadStateOf,
    close(client, error) {
      const command = client._command;
      closeSocket(client, error);
      // `mysql2` reports a lost connection to callbacks, but not to a stream.
      if (command?.sql !== undefined && !command.onResult && command.listenerCount('error') > 0) {
        command.emit('error', error);
      }
    },
    dropIfIdle(client) {
      if (pool._freeConnections!.toArray().includes(client)) {
        client.destroy();
        threadSocketOf(client)?.destroy();
      }
    },
    ask: (ended, about) => askMysql(() => mysql2LoginOf(pool, password), ended, about),
  };
}

const lossCodes: readonly unknown[] = ['ETIMEDOUT', 'PROTOCOL_CONNECTION_LOST', 'ECONNRESET'];

/**
 * `mysql2` would fail `orm.close()` for a connection that is lost while the pool ends, which `pg` doesn't. It also calls
 * back at the first loss, when the watch may have more sessions to end.
 */
function endDespiteLosses(pool: ThreadPool, report: SilenceReport): void {
  const end = pool.end.bind(pool);
  pool.end = callback =>
    end(
      callback &&
        (error => void report.sessionsEnded.then(() => callback(lossCodes.includes(error?.code) ? undefined : error))),
    );
}

/** Tarn hides the client of a login. It gives up on one after 30 s, but `orm.close()` would wait that long. */
function tarnPoolView(pool: TarnPool<PooledClient>, knex: KnexClient): WatchedPool<PooledClient | TarnLogin> {
  const ages = new SessionAges();
  const isLogin = (connection: object): connection is TarnLogin => 'deferred' in connection;
  const login = { awaits: 'login', holder: 'application', read: 0, sent: 0, isOpaque: false } as const;
  pool.on('createSuccess', (_, client) => ages.loggedIn(client));

  return {
    isClosing: () => pool.destroyed,
    connections: () => [...[...pool.used!, ...pool.free!].map(({ resource }) => resource), ...pool.pendingCreates!],
    stateOf(connection) {
      if (isLogin(connection)) return pool.pendingCreates!.includes(connection) ? login : null;
      return isThreadClient(connection) ? threadStateOf(connection) : pgStateOf(connection);
    },
    close: (connection, error) => (isLogin(connection) ? connection.reject(error) : closeSocket(connection, error)),
    reclaim: connection => void (isLogin(connection) || pool.release(connection)),
    dropIfIdle(connection) {
      if (!isLogin(connection) && pool.free!.some(({ resource }) => resource === connection)) {
        closeSocket(connection, timeoutError('The connection was idle while another one fell silent.'));
      }
    },
    ask: (ended, about) => askThroughKnex(knex, ages, ended, about),
  };
}

function askThroughKnex(
  knex: KnexClient,
  ages: SessionAges,
  ended: AbortSignal,
  about: readonly object[],
): Question<PooledClient> {
  const { Client } = knex.driver!;
  const settings = async () => (await withCurrentPassword(knex)).connectionSettings;

  return Client === undefined
    ? askMysql(() => knexLoginOf(knex), ended, about.filter(isThreadClient))
    : askPostgresql({ Client, settings, ageOf: ages.of }, ended);
}

const inTransaction = new WeakMap<PgClient, boolean>();

/** `pg` 8.20, which MikroORM 6 pins, keeps no transaction status. */
function followTransactions(client: PgClient): void {
  if (!inTransaction.has(client)) {
    inTransaction.set(client, false);
    client.connection?.on('readyForQuery', ({ status }) => inTransaction.set(client, status !== 'I'));
  }
}

function pgStateOf(client: PgClient): ConnectionState | null {
  const [socket, query] = [pgSocketOf(client), activeQueryOf(client)];
  // A cursor stays the active query while it waits for its reader.
  const awaitsAnswer =
    query instanceof (client.constructor.Query ?? class {}) || query?.state === 'busy' || query?.state === 'done';
  const isLoggingIn = socket !== undefined && client.readyForQuery === undefined;
  const isTransaction = () => inTransaction.get(client) === true || beginsTransaction.test(String(query?.text));
  const awaits = isLoggingIn ? 'login' : awaitsAnswer ? 'answer' : null;
  const holder = holderOf(client, isTransaction);
  const unansweredBytes = () => bytesOf([query?.text, query?.values]);

  return stateOf(socket, query, { awaits, holder, isGivenUp: isGivenUp(client), unansweredBytes });
}

function threadStateOf(client: ThreadClient): ConnectionState | null {
  const [socket, statements] = [threadSocketOf(client), statementsOf(client)];
  // A replica's statements aren't observed, and its connections are checked out for one statement.
  const isPending = statements === undefined ? checkoutOf(client) !== undefined : statements.pending.length > 0;
  // A stream is only in `_command`, and pauses the socket while it waits for its reader.
  const awaitsAnswer = (isPending || Boolean(client._command)) && !socket?.isPaused?.();
  const awaits = client.authorized === false ? 'login' : awaitsAnswer ? 'answer' : null;
  const holder = holderOf(client, () => statements?.isInTransaction === true);
  const unansweredBytes = () => bytesOf(statements?.unanswered);

  return client.isValid?.() === false
    ? null
    : stateOf(socket, statements?.pending[0], { awaits, holder, isGivenUp: isGivenUp(client), unansweredBytes });
}

/** Counts the strings and buffers in a statement's text and parameters. */
function bytesOf(value: unknown): number {
  if (Array.isArray(value)) return value.reduce((sum: number, each) => sum + bytesOf(each), 0);
  return typeof value === 'string' || Buffer.isBuffer(value) ? Buffer.byteLength(value) : 0;
}

function holderOf(client: PooledClient, isTransaction: () => boolean): Holder {
  const checkout = checkoutOf(client);
  if (checkout === undefined) {
    return 'application';
  }
  if (checkout.isLibrary) {
    return 'library';
  }

  return checkout.borrower?.isAbandoned ? 'abandoned' : isTransaction() ? 'transaction' : 'handler';
}

/** `pg-native` has no socket, and the application's substitute for one may count no bytes. */
function stateOf(
  socket: DriverSocket | undefined,
  statement: unknown,
  use: Pick<ConnectionState, 'awaits' | 'holder' | 'isGivenUp' | 'unansweredBytes'>,
): ConnectionState | null {
  if (socket?.destroyed) {
    return null;
  }
  if (socket?.bytesRead === undefined) {
    return { ...use, read: 0, sent: statement, isOpaque: true };
  }

  return { ...use, read: socket.bytesRead, sent: bytesSentBy(socket), isOpaque: false };
}

const longestLoginSeconds = 10;

/** The ages of a pool's sessions. They are compared with the server's, so they use a clock that no test can fake. */
class SessionAges {
  readonly #watchedAt = process.uptime();
  readonly #loggedInAt = new WeakMap<object, number>();

  readonly loggedIn = (client: object): void => void this.#loggedInAt.set(client, process.uptime());

  readonly of = (client: object): readonly [number, number] => {
    const [now, loggedInAt] = [process.uptime(), this.#loggedInAt.get(client)];
    const tolerance = 1 + (now - (loggedInAt ?? 0)) / 10_000;

    return loggedInAt === undefined
      ? [now - this.#watchedAt - tolerance, now + tolerance]
      : [now - loggedInAt - tolerance, now - loggedInAt + longestLoginSeconds + tolerance];
  };
}
