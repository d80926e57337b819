/** What `SilenceWatch` needs of a connection pool. */
export interface WatchedPool<Connection> {
  /** Whether `orm.close()` is ending the pool. */
  isClosing(): boolean;
  /** Includes idle connections, and those that are logging in. */
  connections(): readonly Connection[];
  /** Null once the connection is closed. */
  stateOf(connection: Connection): ConnectionState | null;
  /** Fails its statement or login with `error`. Sends nothing. */
  close(connection: Connection, error: Error): void;
  /** Takes a closed connection away from its holder, if the pool would otherwise wait for its release. */
  reclaim?(connection: Connection): void;
  /** Closes it unless it is checked out. */
  dropIfIdle(connection: Connection): void;
  /** Opens a connection outside the pool, until `ended` is aborted. Absent if the server can't be asked. */
  ask?(ended: AbortSignal, about: readonly Connection[]): Question<Connection>;
}

export interface ConnectionState {
  /** Null for a stream that waits for its reader. */
  readonly awaits: 'login' | 'answer' | null;
  readonly holder: Holder;
  /** Whether it is held by a running handler that a shutdown no longer waits for. */
  readonly isGivenUp?: boolean;
  /** The bytes that have arrived. */
  readonly read: number;
  /** The bytes that have left or, if those are hidden, any value that identifies the current statement. */
  readonly sent: unknown;
  /** The approximate size of the statement that awaits its answer. */
  readonly unansweredBytes?: () => number;
  /** Whether the driver hides the bytes, so that a slow transfer would look silent. */
  readonly isOpaque: boolean;
}

/**
 * Who has checked a connection out:
 *
 * - `library`: one of the library's own calls
 * - `transaction`: a job handler or a unit of work, for a transaction
 * - `handler`: the same, for a statement outside a transaction
 * - `abandoned`: a handler that the executor no longer waits for
 * - `application`: any other code, or nobody
 */
export type Holder = 'library' | 'transaction' | 'handler' | 'abandoned' | 'application';

export interface Question<Connection> {
  readonly sessions: Promise<Sessions<Connection>>;
  /** Whether the connection was attempted, and not one byte has come back. */
  isUnanswered(): boolean;
  /** Whether the server itself has sent this error. */
  isRefusal(error: unknown): boolean;
}

/** The server's list of sessions. */
export interface Sessions<Connection> {
  /** @param seconds for how long the connection's statement would have run, which is the only evidence behind a pooler */
  verdictOn(connection: Connection, seconds: number): Verdict;
  /**
   * Ends the connection's session, to free its locks.
   *
   * @returns false if no session is certainly that connection's
   * @throws if the server doesn't allow it
   */
  end(connection: Connection, options?: { readonly evenIfWorking: boolean }): Promise<boolean>;
}

/** Whether the server is working on a connection's statement. */
export type Verdict = 'working' | 'not_working' | 'unknown';

/** Has the code with which the operating system gives up on a connection, so callers treat both alike. */
export function timeoutError(message: string): Error {
  return Object.assign(new Error(message), { code: 'ETIMEDOUT' });
}
