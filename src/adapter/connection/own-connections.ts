import type { EntityManager } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import { freeLostConnections } from '../patches/free-lost-connections.ts';
import { GroupCommit } from './group-commit.ts';
import type { PreparedStatements } from './prepared-statements.ts';
import { SessionTransactions } from './pools/session-transaction.ts';
import { runOn, runWithAcquireHook } from './run.ts';
import type { DatabaseSetup, SqlDialect } from '../sql/dialect.ts';
import type { Command, Row, Run } from '../sql/statement.ts';
import type { Tables } from '../sql/tables.ts';

/** The connection API common to MikroORM 6 and 7. It skips EntityManager events, because nothing is flushed. */
interface Connections {
  transactional<T>(work: (transaction: unknown) => Promise<T>, options: object): Promise<T>;
  /** The underlying client. A reopened ORM has a new one. */
  getClient?(): object;
  getKnex?(): object;
}

/**
 * Sends statements and transactions to the database. Shared by every `OwnSession`, which runs the library's SQL outside
 * the application's transactions.
 */
export class OwnConnections {
  readonly em: EntityManager;
  readonly dialect: SqlDialect;
  readonly prepared: PreparedStatements | null;
  readonly logger: Logger | undefined;
  /**
   * Lets concurrent transactions share one commit on SQLite. Keyed by client, because a call on a closed client may
   * hang forever.
   */
  readonly #groupCommits = new WeakMap<object, GroupCommit>();
  /** Schema-qualified table names. Keyed by client, because a new client may have a different `search_path`. */
  readonly #located = new WeakMap<object, Map<Tables, Tables>>();
  #setup: DatabaseSetup | undefined;
  #sessionTransactions: SessionTransactions | undefined;

  constructor(em: EntityManager, dialect: SqlDialect, prepared: PreparedStatements | null, logger?: Logger) {
    this.em = em;
    this.dialect = dialect;
    this.prepared = prepared;
    this.logger = logger;
  }

  /**
   * Reads the database settings that decide how statements are sent, such as SQLite's WAL mode. Caches the result, not
   * the promise, which may hang forever on a closed client.
   */
  async setup(): Promise<DatabaseSetup> {
    // Runs on every call, because a reopened ORM has a new client.
    await freeLostConnections(this.em);
    this.#setup ??= await this.dialect.setup(statement => this.run(statement));

    return this.#setup;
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
  run(statement: Command, onAcquired?: () => void): Promise<Row[]> {
    const run =
      onAcquired === undefined
        ? runOn(this.em, undefined, this.prepared)
        : runWithAcquireHook(this.em, onAcquired, this.prepared);

    return run(statement);
  }

  transaction<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, onAcquired?: () => void): Promise<T> {
    return this.dialect.hasOneWriter
      ? this.#groupCommit(setup).run(work, onAcquired ?? (() => {}))
      : this.#singleTransaction(work, setup, onAcquired);
  }

  #singleTransaction<T>(work: (run: Run) => Promise<T>, setup: DatabaseSetup, onAcquired?: () => void): Promise<T> {
    const { sessionTransaction } = setup;
    if (sessionTransaction !== undefined) {
      this.#sessionTransactions ??= new SessionTransactions(this.em, sessionTransaction);
      return this.#sessionTransactions.run(work, onAcquired);
    }

    return this.#connections.transactional(
      async transaction => {
        onAcquired?.();
        return this.dialect.transaction(runOn(this.em, transaction, this.prepared), work, setup);
      },
      { ...this.dialect.transactionOptions },
    );
  }

  #groupCommit(setup: DatabaseSetup): GroupCommit {
    const client = this.#client;
    const groupCommit = this.#groupCommits.get(client) ?? new GroupCommit(work => this.#singleTransaction(work, setup));
    this.#groupCommits.set(client, groupCommit);

    return groupCommit;
  }

  get #client(): object {
    const connections = this.#connections;
    return (connections.getClient ?? connections.getKnex)!.call(connections);
  }

  get #connections(): Connections {
    return this.em.getConnection('write') as unknown as Connections;
  }
}
