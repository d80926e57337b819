/** A connection that doesn't reconnect by itself. */
export interface Connection {
  /** Resolves when the connection has ended, with the reason; undefined if it was closed on purpose. */
  readonly closed: Promise<Error | undefined>;
  /** Closes it. The outcome of messages in flight is unknown. Never rejects. */
  close(): Promise<void>;
}

/** One connection, from the start of its connect to its end. */
interface Session<C> {
  readonly opening: Promise<C>;
  readonly connecting: AbortController;
  /** Rejects the running calls. A `Promise.race` with `closed` would retain each call's result until the close. */
  readonly calls: Set<(reason: unknown) => void>;
  connection: C | null;
}

/** Connects on first use, and again on the first use after the connection was lost. */
export class LazyConnection<C extends Connection> {
  readonly #connect: (signal: AbortSignal) => Promise<C>;
  #session: Session<C> | null = null;

  /** @param connect its signal is aborted when the connection is no longer wanted */
  constructor(connect: (signal: AbortSignal) => Promise<C>) {
    this.#connect = connect;
  }

  /** Rejects if the connection can't be opened or is lost meanwhile. Aborting the signal closes the connection. */
  async use<T>(work: (connection: C) => Promise<T>, signal: AbortSignal): Promise<T> {
    signal.throwIfAborted();
    const session = (this.#session ??= this.#open());
    const { opening, connecting, calls } = session;
    const cut = () => void this.#end(session);
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    calls.add(reject);
    signal.addEventListener('abort', cut, { once: true });
    opening
      .then(connection => {
        // A call that was rejected during the connect must send nothing.
        connecting.signal.throwIfAborted();
        return work(connection);
      })
      .then(resolve, reject);

    try {
      return await promise;
    } finally {
      calls.delete(reject);
      signal.removeEventListener('abort', cut);
    }
  }

  /** Doesn't wait for a connect in progress. */
  async close(): Promise<void> {
    if (this.#session !== null) {
      await this.#end(this.#session);
    }
  }

  #open(): Session<C> {
    const connecting = new AbortController();
    const opening = this.#connect(connecting.signal);
    const session: Session<C> = { opening, connecting, calls: new Set(), connection: null };
    void opening.then(
      async connection => {
        session.connection = connection;
        await (connecting.signal.aborted ? connection.close() : this.#end(session, await connection.closed));
      },
      (error: unknown) => this.#end(session, error),
    );

    return session;
  }

  async #end(session: Session<C>, reason?: unknown): Promise<void> {
    if (this.#session !== session) {
      return;
    }

    this.#session = null;
    const error = reason ?? new Error('The connection was closed before all messages were confirmed.');
    session.calls.forEach(fail => fail(error));
    session.connecting.abort(error);
    await session.connection?.close();
  }
}
