import type { Statement } from './statement.ts';

/** The database settings that the library's transactions depend on. */
export interface DatabaseSetup {
  /**
   * Whether even a single write needs an explicit transaction: on SQLite, and on PostgreSQL if its default isolation
   * level isn't READ COMMITTED.
   */
  readonly needsTransaction: boolean;
  /** Whether readers can block a commit (SQLite without WAL). */
  readonly hasWaitingCommit: boolean;
  /** Whether writers can block a read, and with it the event loop (a SQLite file without WAL). */
  readonly hasWaitingRead: boolean;
  /** Adapts every statement to the server's settings. Only for a dialect with `inlineValue`. */
  readonly rewrite?: ((statement: Statement) => Statement) | undefined;
  /** SQLite: whether `pragma busy_timeout` can be set. Remote libSQL refuses it. */
  readonly hasBusyTimeout?: boolean;
  /** If set, the library opens its transactions with these statements instead of MikroORM's. */
  readonly sessionTransaction?: SessionTransaction;
}

/** For a database whose timeouts are session variables, which outlast a transaction. */
export interface SessionTransaction {
  /** Makes the next statements READ COMMITTED transactions, aborted if the process stops responding for 15 s. */
  readonly begin: Statement;
  /** Undoes the settings of `begin`, after the commit or rollback. */
  readonly restore: Statement;
  /** Makes the server close the connection. */
  readonly disconnect: Statement;
}
