import type { EntityManager } from '@mikro-orm/core';
import { AsyncResource } from 'node:async_hooks';
import { uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { ormClientOf, ormConnectionOf, poolKeyOf } from '../drivers/mikro-orm.ts';
import { asLibrary } from '../patches/connection-holders.ts';
import { freeLostConnections } from '../patches/free-lost-connections.ts';
import { driverPoolOf } from '../patches/native-client.ts';
import { logSideFailuresTo } from '../patches/side-logins.ts';
import { silenceWatchOf } from '../patches/watched-pools.ts';
import { silenceReportOf, type SilenceReport } from '../silence/silence-report.ts';
import { WatchedCalls } from '../silence/watched-calls.ts';
import { isTransient } from '../sql/database-errors.ts';
import type { DatabaseSetup, SessionTransaction, SqlDialect } from '../sql/dialect.ts';
import { runnerOf, sql, type Command, type Run } from '../sql/statement.ts';
import { assertTablesFollow, type Tables } from '../sql/tables.ts';
import { OpenCalls } from './open-calls.ts';
import { PostgresqlPreparedStatements } from './postgresql-prepared-statements.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import { hiding, isHiddenCall, unlogged } from './query-log.ts';
import { assertOrmOpen, checkOut, hasOneConnection, isConnected, runOn, runWithAcquireHook } from './run.ts';
import { SqlitePreparedStatements } from './sqlite-prepared-statements.ts';

/**
 * Sends statements and transactions to the database. Shared by every `OwnSession`, which runs the library's SQL outside
 * the application's transactions.
 */
export class OwnConnections {
  readonly em: EntityManager;
  readonly dialect: SqlDialect;
  readonly prepared: PreparedStatements | null;
  readonly logger: Logger | undefined;
  readonly openCalls: OpenCalls;
  /** Undefined for a database in the process, which can't fall silent. */
  readonly silence: SilenceReport | undefined;
  /** The option `sharedStatements`. */
  readonly allowsSharing: boolean | undefined;
  /**
   * Lets concurrent transactions share one commit on SQLite. Keyed by client, because a call on a closed client may
   * hang forever.
   */
  readonly #groupCommits = new WeakMap<object, GroupCommit>();
  /** Schema-qualified table names. Keyed by client, because a new client may have a different `search_path`. */
  readonly #located = new WeakMap<object, Map<Tables, Tables>>();
  readonly #run: Run;
  #setup: DatabaseSetup | undefined;
  #patchedClient: object | undefined;
  #watchedPoolKey: object | undefined;
  /** Set if the pool can't be watched. */
  #watchedCalls: WatchedCalls | undefined;
  #sessionTransactions: SessionTransactions | undefined;

  constructor(
    em: EntityManager,
    dialect: SqlDialect,
    prepared: PreparedStatements | null,
    logger?: Logger,
    allowsSharing?: boolean,
  ) {
    assertTablesFollow(em);
    this.em = em;
    this.dialect = dialect;
    this.prepared = prepared;
    this.logger = logger;
    this.allowsSharing = allowsSharing;
    this.openCalls = new OpenCalls(em, logger);
    this.#run = runOn(em, undefined, prepared);
    this.silence = hasOneConnection(em) ? undefined : silenceReportOf(em.getDriver());
    if (logger !== undefined) logSideFailuresTo(em, logger);
    if (this.silence !== undefined) this.silence.logger = logger ?? this.silence.logger;
  }

  /** Runs one of the library's own calls under the pool's `SilenceWatch`. Its first statement may already hang. */
  watched<T>(call: () => Promise<T>): Promise<T> {
    if (this.silence === undefined) {
      return call();
    }

    const key = poolKeyOf(this.em);
    return key !== undefined && key === this.#watchedPoolKey
      ? this.#asLibrary(call)
      : this.#watchPool().then(() => this.#asLibrary(call));
  }

  #asLibrary<T>(call: () => Promise<T>): Promise<T> {
    return this.#watchedCalls?.track(asLibrary(call)) ?? asLibrary(call);
  }

  async #watchPool(): Promise<void> {
    const key = poolKeyOf(this.em);
    await freeLostConnections(this.em);
    // Asking for the pool, like the call itself, would reopen an ORM that was closed meanwhile.
    assertOrmOpen(this.em);
    if (key !== poolKeyOf(this.em)) {
      // The ORM has connected meanwhile. If its first statement has failed, the pool wasn't found.
      return this.#watchPool();
    }

    const isWatched = key !== undefined && silenceWatchOf(await driverPoolOf(this.em)) !== undefined;
    assertOrmOpen(this.em);
    this.#watchedPoolKey = key;
    this.#watchedCalls = isWatched ? undefined : (this.#watchedCalls ?? new WatchedCalls(this.silence!));
  }

  /**
   * Reads the database settings that decide how statements are sent, such as SQLite's WAL mode. Caches the result, not
   * the promise, which may hang forever on a closed client.
   */
  async setup(): Promise<DatabaseSetup> {
    const client = this.#openClient;
    await freeLostConnections(this.em);
    this.#setup ??= await this.dialect.setup(statement => this.run(statement));
    this.#patchedClient = client;

    return this.#setup;
  }

  /** The result of `setup()`, unless that must be called: at first, and when a reopened ORM has a new client to patch. */
  get knownSetup(): DatabaseSetup | undefined {
    return this.#patchedClient !== undefined && this.#patchedClient === this.#openClient ? this.#setup : undefined;
  }

  /** The result of `locate()`, if that needs no statement. */
  knownLocation(tables: Tables): Tables | undefined {
    return this.#located.get(this.#client)?.get(tables);
  }

  /** Resolves schema-qualified table names. Caches the result once all tables exist. */
  async locate(tables: Tables, run: Run): Promise<Tables> {
    const known = this.#located.get(this.#client) ?? new Map<Tables, Tables>();
    this.#located.set(this.#client, known);

    const located = known.get(tables) ?? (await this.dialect.locate(run, tables));
    if (located.job !== tables.job) {
      known.set(tables, located);
    }

    return located;
  }

  /** @param onAcquired called once a connection is acquired */
  run<R>(statement: Command<R>, onAcquired?: () => void): Promise<R[]> {
    const run = onAcquired === undefined ? this.#run : runWithAcquireHook(this.em, onAcquired, this.prepared);
    return hiding(run, isHiddenCall(this.em, onAcquired))(statement);
  }

  transaction<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, onAcquired?: () => void): Promise<T> {
    const isHidden = isHiddenCall(this.em, onAcquired);

    return this.dialect.hasOneWriter
      ? this.#groupCommit(setup).run(work, onAcquired ?? (() => {}), isHidden)
      : this.#singleTransaction(run => work(hiding(run, isHidden)), setup, isHidden, onAcquired);
  }

  /** @param isHidden applies to the statements around `work`, which may combine hidden calls with others */
  #singleTransaction<T>(work: Work<T>, setup: DatabaseSetup, isHidden: boolean, onAcquired?: () => void): Promise<T> {
    const { sessionTransaction } = setup;
    if (sessionTransaction !== undefined) {
      this.#sessionTransactions ??= new SessionTransactions(this.em, sessionTransaction);
      return this.#sessionTransactions.run(work, onAcquired);
    }

    // The connection's method skips EntityManager events, because nothing is flushed.
    return ormConnectionOf(this.em).transactional(
      async transaction => {
        onAcquired?.();
        const run = runOn(this.em, transaction, this.prepared);
        return this.dialect.transaction(hiding(run, isHidden), () => work(run), setup);
      },
      { ...this.dialect.transactionOptions, loggerContext: isHidden ? unlogged : undefined },
    );
  }

  #groupCommit(setup: DatabaseSetup): GroupCommit {
    const client = this.#client;
    const groupCommit =
      this.#groupCommits.get(client) ??
      new GroupCommit((work, isHidden) => this.#singleTransaction(work, setup, isHidden));
    this.#groupCommits.set(client, groupCommit);

    return groupCommit;
  }

  /** Asking a closed ORM for its client would create one. */
  get #openClient(): object | undefined {
    return isConnected(this.em) ? this.#client : undefined;
  }

  get #client(): object {
    return ormClientOf(ormConnectionOf(this.em));
  }
}

/** Returns null if prepared statements are disabled, so that everything is sent as plain SQL. */
export function preparedStatementsOf(
  em: EntityManager,
  dialect: SqlDialect,
  clock: Clock,
  isWanted?: boolean,
): PreparedStatements | null {
  if (isWanted === false) {
    return null;
  }

  switch (dialect.preparedStatements) {
    case 'named':
      return new PostgresqlPreparedStatements(em, clock, isWanted);
    case 'none':
      return null;
    case 'handles':
      return new SqlitePreparedStatements(em);
  }
}

type Work<T> = (run: Run) => Promise<T>;

interface Entry {
  /** Cancels the call's timeout for getting a connection. Throws if the call has already timed out. */
  readonly onAcquired: () => void;
  /** The call's async context, so that the application's query hooks see the request that a statement belongs to. */
  readonly context: AsyncResource;
  readonly work: Work<unknown>;
  readonly isHidden: boolean;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
}

/** The maximum number of transactions per commit. The group holds the only connection while it runs. */
const maxGroupSize = 10;

/**
 * Group commit for single-writer databases: concurrent transactions share one commit, because on disk a commit takes
 * longer than claiming a job or storing its outcome. They run sequentially, in call order. If one fails, all are rolled
 * back and each is rerun alone. If the database is busy, all are rejected and their callers retry.
 */
export class GroupCommit {
  readonly #transaction: <T>(work: Work<T>, isHidden: boolean) => Promise<T>;
  readonly #waiting: Entry[] = [];
  #sending: Promise<void> | null = null;

  constructor(transaction: <T>(work: Work<T>, isHidden: boolean) => Promise<T>) {
    this.#transaction = transaction;
  }

  run<T>(work: Work<T>, onAcquired: () => void, isHidden = false): Promise<T> {
    return new Promise((resolve, reject) => {
      const context = new AsyncResource('GroupCommit');
      const workInContext = (run: Run) => context.runInAsyncScope(work, undefined, hiding(run, isHidden));
      this.#waiting.push({ onAcquired, context, work: workInContext, isHidden, resolve, reject });
      this.#sending ??= this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      await nextTurn();
      // The begin and the commit run in the context of the group's first transaction.
      await this.#waiting[0]!.context.runInAsyncScope(() => this.#sendGroup());
    }
    this.#sending = null;
  }

  async #sendGroup(): Promise<void> {
    const waitingAtStart = Math.min(this.#waiting.length, maxGroupSize);
    const isHidden = this.#waiting.slice(0, waitingAtStart).every(entry => entry.isHidden);
    const group: Entry[] = [];
    let step = 'begin' as 'begin' | 'work' | 'commit';

    try {
      const results = await this.#transaction(async run => {
        step = 'work';
        // Include the entries that arrived during the wait for the connection.
        group.push(...this.#waiting.splice(0, maxGroupSize).filter(admit));
        const results: unknown[] = [];
        for (const { work } of group) {
          results.push(await work(run));
        }
        step = 'commit';

        return results;
      }, isHidden);
      group.forEach(({ resolve }, index) => resolve(results[index] as never));
    } catch (error) {
      if (step === 'begin') {
        // Reject all that were waiting, because one by one each would wait as long again for a `begin` that fails.
        // Entries that arrived later stay queued.
        rejectAll(this.#waiting.splice(0, waitingAtStart), error);
      } else if (step === 'work' && group.length > 1 && !isTransient(error)) {
        await this.#runEach(group);
      } else {
        // A failed commit has an unknown outcome, so the work must not be rerun here.
        rejectAll(group, error);
      }
    }
  }

  async #runEach(group: readonly Entry[]): Promise<void> {
    for (const { work, isHidden, resolve, reject } of group) {
      await this.#transaction(work, isHidden).then(result => resolve(result as never), reject);
    }
  }
}

function rejectAll(entries: readonly Entry[], error: unknown): void {
  entries.forEach(({ reject }) => reject(error));
}

function admit({ onAcquired, reject }: Entry): boolean {
  try {
    onAcquired();
    return true;
  } catch (error) {
    reject(error);
    return false;
  }
}

/** A checked-out connection. */
interface Held {
  readonly run: Run;
  readonly since: Micros;
  readonly release: () => Promise<void>;
  timer?: NodeJS.Timeout;
}

const commit = sql`commit`;
const rollback = sql`rollback`;
/** Background work counts as busy after this many transactions with less than `longestGap` between them. */
const busyAfter = 20;
const longestGap: Micros = 100_000;
const keepIdleMs = 2;
/** After this time a connection returns to the pool, where the application may be waiting for it. */
const longestHold: Micros = 100_000;

/**
 * Runs transactions that change session variables. A connection returns to the pool as it was, or closed. Busy
 * background work passes its connection straight to its next transaction, which saves two round trips of six.
 */
class SessionTransactions {
  readonly #em: EntityManager;
  readonly #statements: SessionTransaction;
  readonly #idle = new Set<Held>();
  #streak = 0;
  #lastEndedAt: Micros = 0;

  constructor(em: EntityManager, statements: SessionTransaction) {
    this.#em = em;
    this.#statements = statements;
  }

  /** @param onAcquired given for the application's calls, which always check out a connection of their own */
  async run<T>(work: (run: Run) => Promise<T>, onAcquired?: () => void): Promise<T> {
    const isBusy = onAcquired === undefined && this.#countTransaction() > busyAfter;
    const reused = isBusy ? this.#takeIdle() : undefined;
    const held = reused ?? (await this.#checkOut(onAcquired));
    let result: T;

    try {
      if (reused === undefined) await held.run(this.#statements.begin);
      result = await confined(held.run, work);
      await held.run(commit);
    } catch (error) {
      await this.#giveBack(held, rollback);
      throw error;
    }

    this.#lastEndedAt = uptime.now();
    if (isBusy && isYoung(held)) {
      this.#idle.add(held);
      held.timer = setTimeout(() => this.#idle.delete(held) && void this.#giveBack(held), keepIdleMs);
    } else {
      await this.#giveBack(held);
    }
    return result;
  }

  #countTransaction(): number {
    return (this.#streak = uptime.now() - this.#lastEndedAt < longestGap ? this.#streak + 1 : 0);
  }

  #takeIdle(): Held | undefined {
    const held = [...this.#idle].find(isYoung);
    if (held !== undefined) {
      this.#idle.delete(held);
      clearTimeout(held.timer);
    }

    return held;
  }

  async #checkOut(onAcquired?: () => void): Promise<Held> {
    const { connection, release } = await checkOut(this.#em);
    try {
      onAcquired?.();
    } catch (error) {
      await release();
      throw error;
    }

    const send = hiding(runOn(this.#em, connection, null), isHiddenCall(this.#em, onAcquired));
    const run = runnerOf(async statement => {
      // MikroORM 7 closes this connection without waiting for it, and would reopen the ORM for the next statement.
      if (ormConnectionOf(this.#em).connected === false) assertOrmOpen(this.#em);
      return send(statement);
    });

    return { run, since: uptime.now(), release };
  }

  /** Never rejects. Nothing is restored after a failed rollback, because restoring autocommit would commit. */
  async #giveBack({ run, release }: Held, first?: typeof rollback): Promise<void> {
    // A statement would make MikroORM 7 reopen a closed ORM, whose connections are closed anyway.
    const send: Run = statement => (isConnected(this.#em) ? run(statement) : Promise.resolve([]));

    try {
      if (first !== undefined) await send(first);
      await send(this.#statements.restore);
    } catch {
      // This statement fails when it succeeds, and also if the connection is lost already.
      await send(this.#statements.disconnect).catch(() => {});
    }
    await release();
  }
}

function isYoung({ since }: Held): boolean {
  return uptime.now() - since < longestHold;
}

/** Lets no statement outlast `work`, because the restore would commit one that follows the rollback. */
async function confined<T>(run: Run, work: (run: Run) => Promise<T>): Promise<T> {
  const sent: Array<Promise<unknown>> = [];
  let isOpen = true;

  try {
    return await work(
      runnerOf(async statement => {
        if (!isOpen) throw new Error('The statement was not executed, because its transaction has ended.');
        const rows = run(statement);
        sent.push(rows);
        return rows;
      }),
    );
  } finally {
    isOpen = false;
    await Promise.allSettled(sent);
  }
}
