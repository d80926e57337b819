import type { JobStore } from './job-store.ts';

/** An EntityManager that nobody may need: making one costs more than running many a handler. */
export interface LazyEm<Em> {
  /** Made with the first look. */
  readonly em: Em;
  readonly isMade: boolean;
}

/** What handlers run in. The executor itself never touches an EntityManager, only hands on what this gives. */
export interface ExecutorEnvironment<Em> {
  /**
   * Says whether an executor may start here.
   *
   * @throws AmbientTransactionError inside a transaction, whose dead context the loops would inherit
   * @throws SchemaMissingError when the tables are missing
   * @returns how many connections the host's pool has; null when that is not known
   */
  check(): Promise<{ readonly connections: number | null }>;

  /** Whether nothing can be written any more, and calls that wait for the database may never be answered. @default false */
  readonly isClosed?: boolean;

  /**
   * Calls the listener when the host wants to close what handlers and store work on, and waits for it before that.
   *
   * @returns a function that removes the listener
   */
  beforeClose?(listener: () => Promise<void>): () => void;

  /** @throws AmbientTransactionError when the code that runs now stands in a transaction of the host's */
  refuseTransaction(em: Em, operation: string, advice: string): void;

  /** Whether a flush of it would write something. @default false */
  hasUnflushed?(em: Em): boolean;

  /** Whether a transaction that was begun on it is open; `run` rolls that back. @default false */
  hasOpenTransaction?(em: Em): boolean;

  /**
   * Runs a handler with an EntityManager of its own, which is its request context too.
   *
   * @param abandoned fires when the executor stops waiting for the handler, and `work` rejects. The handler's open transactions
   *   are then rolled back. Absent if the attempt has no timeout
   */
  run<T>(work: (em: Em) => Promise<T>, abandoned?: AbortSignal): Promise<T>;

  /** The same for an EntityManager that is made when somebody asks for it. @default `run` is called */
  runLazily?<T>(work: (lazy: LazyEm<Em>) => Promise<T>, abandoned?: AbortSignal): Promise<T>;

  /**
   * One READ COMMITTED transaction: runs `work`, flushes what it left in its EntityManager, then runs `settle` with a store
   * that writes in this transaction, and commits. Rolls everything back when one of them rejects.
   *
   * @param cut fires when nothing of it will be committed: a database that can, cancels the statement that `work` waits for and refuses
   *   others. `settle` then rejects by itself, so that whoever can't interrupt needn't look at it
   */
  transactional<T>(
    em: Em,
    work: (em: Em) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
    cut: AbortSignal,
  ): Promise<T>;
}
