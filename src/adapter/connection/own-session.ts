import type { EntityManager } from '@mikro-orm/core';
import { withAcquireTimeout, type AcquireTimeout } from './acquire-timeout.ts';
import { ConnectionTimeoutError } from '../../core/basics/errors.ts';
import { isPoolTimeout } from '../sql/database-errors.ts';
import { batchSenderOf } from './statement-batches.ts';
import { freeLostConnections } from '../patches/free-lost-connections.ts';
import type { OwnConnections } from './own-connections.ts';
import { assertOrmOpen } from './closed-orm.ts';
import { retryTransient } from './retry-transient.ts';
import type { RunBatch, Session } from '../sql/session.ts';
import type { DatabaseSetup } from '../sql/dialect.ts';
import type { Command, Row, Run } from '../sql/statement.ts';
import { ownTablesOf, type Tables } from '../sql/tables.ts';
import { takeWriteLock } from './take-write-lock.ts';
import { TransactionSession } from './transaction-session.ts';

/**
 * Runs the library's SQL on connections that it takes from the ORM's pool, independent of the application's
 * transactions. Each transaction is READ COMMITTED regardless of the application's default, and is retried after a
 * transient error.
 */
export class OwnSession implements Session {
  readonly isTransaction = false;
  readonly #tables: Tables | undefined;
  readonly #connections: OwnConnections;
  readonly #random: () => number;
  readonly #acquireTimeout: AcquireTimeout | undefined;

  /** @param tables defaults to the ORM's own tables, resolved on each access */
  constructor(connections: OwnConnections, random: () => number, acquireTimeout?: AcquireTimeout, tables?: Tables) {
    this.#tables = tables;
    this.#connections = connections;
    this.#random = random;
    this.#acquireTimeout = acquireTimeout;
  }

  get tables(): Tables {
    return this.#tables ?? ownTablesOf(this.#connections.em);
  }

  /**
   * The session's tables with schema-qualified names, for use in application transactions, which may set a different
   * `search_path`.
   *
   * @param run sends the lookup query; the result is cached
   */
  locatedTables(run = this.read): Promise<Tables> {
    return this.#connections.locate(this.tables, run);
  }

  /**
   * A copy of this session whose calls time out if they get no pooled connection. On MikroORM 6, single statements use
   * the pool's own timeout instead.
   */
  withAcquireTimeout(acquireTimeout: AcquireTimeout): OwnSession {
    return new OwnSession(this.#connections, this.#random, acquireTimeout, this.#tables);
  }

  /** A copy of this session for the tables of another schema. */
  on(tables: Tables): OwnSession {
    return new OwnSession(this.#connections, this.#random, this.#acquireTimeout, tables);
  }

  readonly read: Run = statement => {
    // On PostgreSQL a read doesn't depend on the database settings (`setup()`), and must not query them: reads made to
    // send a notification aren't awaited, so the application's `orm.close()` could run between the two statements.
    return this.#connections.dialect.hasOneWriter
      ? this.#send(statement, ({ hasWaitingRead }) => hasWaitingRead)
      : this.#withRetry(onAcquired => this.#connections.run(statement, onAcquired));
  };

  readonly write: Run = command =>
    this.#send(command, ({ needsTransaction }) =>
      typeof command === 'function' ? !command.canAutocommit : needsTransaction,
    );

  readonly atomically = <T>(work: (run: Run) => Promise<T>): Promise<T> => {
    return this.#withRetry(async onAcquired =>
      this.#connections.transaction(work, await this.#connections.setup(), onAcquired),
    );
  };

  async batchRunner(): Promise<RunBatch | null> {
    const { em, prepared } = this.#connections;
    assertOrmOpen(em);
    await freeLostConnections(em);
    const send = await batchSenderOf(em, prepared);

    if (send === null) {
      return null;
    }

    const run = (build: Parameters<RunBatch>[0]) => this.#withRetry(onAcquired => send.run(build, onAcquired));
    return Object.assign(run, { buildsOnConnection: send.buildsOnConnection });
  }

  inTransaction(em: EntityManager, tables?: Tables): TransactionSession {
    return new TransactionSession(em, this.#connections.prepared, tables);
  }

  /**
   * Call this before opening a transaction in which the application's code runs, because this method may need a
   * connection, and that transaction could hold the only one.
   *
   * @returns the first step of that transaction: on a SQLite file, it takes the write lock
   */
  async prepareTransaction(): Promise<(transaction: EntityManager, signal: AbortSignal) => Promise<void>> {
    const { em, dialect, logger } = this.#connections;
    if (!dialect.hasOneWriter) {
      await freeLostConnections(em);
    } else if (em.config.get('dbName') !== ':memory:') {
      const setup = await retryTransient(() => this.#connections.setup(), this.#random);
      return (transaction, signal) =>
        takeWriteLock(this.inTransaction(transaction, this.tables), setup, signal, logger);
    }

    return async () => {};
  }

  #send(statement: Command, inTransaction: (setup: DatabaseSetup) => boolean): Promise<Row[]> {
    return this.#withRetry(async onAcquired => {
      const setup = await this.#connections.setup();
      return inTransaction(setup)
        ? this.#connections.transaction(run => run(statement), setup, onAcquired)
        : this.#connections.run(statement, onAcquired);
    });
  }

  #withRetry<T>(work: (onAcquired?: () => void) => Promise<T>): Promise<T> {
    return retryTransient(() => this.#withTimeout(work), this.#random);
  }

  async #withTimeout<T>(start: (onAcquired?: () => void) => Promise<T>): Promise<T> {
    assertOrmOpen(this.#connections.em);
    if (this.#acquireTimeout === undefined) {
      return start();
    }

    try {
      return await withAcquireTimeout(this.#acquireTimeout, start);
    } catch (error) {
      throw isPoolTimeout(error) ? new ConnectionTimeoutError(this.#acquireTimeout.operation, { cause: error }) : error;
    }
  }
}
