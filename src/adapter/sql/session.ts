import type { EntityManager } from '@mikro-orm/core';
import type { Run, Statement } from './statement.ts';
import type { Tables } from './tables.ts';

export type Batch<R> = readonly [...Statement[], Statement<R>];

/** Executes several statements in one transaction and one round trip. Returns the rows of the last. */
export interface RunBatch {
  <R>(build: () => Batch<R>): Promise<R[]>;
  /** Whether `build` is called after the wait for a pooled connection, so that a time in a statement is current. */
  readonly buildsOnConnection: boolean;
}

/** Executes the store's statements, either on connections of its own or in an already open transaction. */
export interface Session {
  readonly tables: Tables;
  /** Whether all statements run in an already open transaction. */
  readonly isTransaction: boolean;
  /** Executes one read-only command. Outside a transaction, each statement of a script has its own snapshot. */
  readonly read: Run;
  /**
   * Set if every read needs a transaction, for its statement timeout; the reads of `work` then share one. Call it
   * through `readTogether`.
   */
  readonly together?: <T>(work: (within: Session) => Promise<T>) => Promise<T>;
  /** Executes one write atomically. */
  readonly write: Run;
  /** Executes several statements in one short transaction. */
  readonly atomically: <T>(work: (run: Run) => Promise<T>) => Promise<T>;
  /** For PostgreSQL only. Missing in an open transaction, and null if the driver can't send batches. */
  batchRunner?(): Promise<RunBatch | null>;
  /**
   * A session that runs in the open transaction of this EntityManager.
   *
   * @param tables defaults to the tables that the EntityManager writes to
   */
  inTransaction(em: EntityManager, tables?: Tables): Session;
}

/** A session bound to one transaction of `session`, whose statements `run` executes. */
export function sessionWithin(session: Session, run: Run): Session {
  return {
    tables: session.tables,
    isTransaction: true,
    read: run,
    write: run,
    atomically: work => work(run),
    inTransaction: (em, tables) => session.inTransaction(em, tables),
  };
}

/** Groups several reads, to save round trips where each would otherwise need its own transaction. */
export function readTogether<T>(session: Session, work: (within: Session) => Promise<T>): Promise<T> {
  return session.together === undefined ? work(session) : session.together(work);
}
