import type { JobStore } from './job-store.ts';

/** A handler's EntityManager, forked only if it is used: `em.fork()` costs more than many handlers do. */
export interface LazyEm<Em> {
  /** Forked on first access. */
  readonly em: Em;
  readonly isMade: boolean;
  /** Called inside the middleware, which may have given the handler other EntityManagers. */
  handlerStarts?(): void;
  /** The error for a handler that has returned with unflushed changes or an open transaction. */
  unfinishedWork?(): Error | undefined | Promise<Error | undefined>;
  /**
   * Called when the handler has ended, even if the executor stopped waiting for it (see `abandoned` of `run`) and
   * the `work` passed to `runLazily` has already rejected.
   */
  handlerEnded?(): void;
  /** Called when a shutdown stops waiting for the handler. Its connections then must not keep the ORM from closing. */
  giveUp?(): void;
}

/** Follows one call of `job.once()`. */
export interface ChangeWatch {
  /** Runs its callback. */
  around<T>(work: () => T | Promise<T>): Promise<T>;
  /** The callback's changes that are still unflushed. */
  changes(): CallbackChanges | undefined;
  /**
   * Runs their commit, which calls `select` with its transaction's EntityManager to leave other changes pending.
   *
   * @returns the changes that have become mixed meanwhile, and weren't written
   */
  aroundCommit(
    commit: (select: (transaction: unknown) => void) => Promise<unknown>,
  ): Promise<CallbackChanges | undefined>;
  /** Call before the handler continues. */
  end(): void;
}

/** The unflushed changes that a callback has left. */
export interface CallbackChanges {
  /** The class of a changed entity. */
  readonly entity: string;
  /** Null if they can commit alone. Otherwise they are mixed with others, and this tells whether a flush has written them. */
  readonly isWritten: (() => boolean) | null;
}

/**
 * Gives an executor's handlers their EntityManager (`Em`), request context and transactions. The executor never uses an
 * EntityManager itself; it only passes it on.
 */
export interface ExecutorEnvironment<Em> {
  /**
   * Checks that an executor may start.
   *
   * @param executor `hasLimits`: one of its definitions has the `limit` option. `hasSteps`: one has steps or signals.
   *   `hasExpiry`: one has `expiresAfter`
   * @throws AmbientTransactionError inside a transaction, because the executor's background loops would keep using that
   *   transaction's context after it has ended
   * @throws SchemaMissingError if the tables are missing
   * @returns the size of the application's connection pool; null if unknown
   */
  check(executor?: {
    readonly hasLimits: boolean;
    readonly hasSteps?: boolean;
    readonly hasExpiry?: boolean;
    /** Whether one has `onCancel`. */
    readonly hasCancelJobs?: boolean;
  }): Promise<{ readonly connections: number | null }>;

  /** Whether the database is closed: nothing can be written, and pending calls may never settle. @default false */
  readonly isClosed?: boolean;

  /**
   * Calls and awaits the listener before the application closes the database.
   *
   * @returns a function that removes the listener
   */
  beforeClose?(listener: () => Promise<void>): () => void;

  /** @throws AmbientTransactionError if the calling code runs inside a transaction of the application */
  refuseTransaction(em: Em, operation: string, advice: string): void;

  /**
   * If the watch finds changes, `job.once()` commits them with `transactional`, whose store must then have the member
   * `idempotency`. @default finds none
   */
  watchCallback?(em: Em): ChangeWatch;

  /** Whether a transaction begun on `em` is still open; `run` rolls it back. @default false */
  hasOpenTransaction?(em: Em): boolean;

  /**
   * Runs a handler with an EntityManager of its own, which is its request context too.
   *
   * @param abandoned fires when the executor stops waiting for the handler, and `work` rejects. The handler's open
   *   transactions are then rolled back. Absent if the attempt has no timeout
   */
  run<T>(work: (em: Em) => Promise<T>, abandoned?: AbortSignal): Promise<T>;

  /** Like `run`, but forks the EntityManager on first access. @default `run` is called */
  runLazily?<T>(work: (lazy: LazyEm<Em>) => Promise<T>, abandoned?: AbortSignal): Promise<T>;

  /**
   * Runs one READ COMMITTED transaction: calls `work`, flushes its EntityManager, calls `settle` with a store that
   * writes in this transaction, and commits. Rolls back if any step rejects.
   *
   * @param cut aborted when the transaction will not commit. If the database supports it, the running statement of
   *   `work` is cancelled and later ones are rejected. `settle` rejects in that case anyway, so an environment that
   *   can't interrupt may ignore the signal
   */
  transactional<T>(
    em: Em,
    work: (em: Em) => Promise<T>,
    settle: (store: Pick<JobStore, 'settle'>, result: T) => Promise<void>,
    cut: AbortSignal,
  ): Promise<T>;
}
