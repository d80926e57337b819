import { unlessAborted } from '../../core/loops/waiting.ts';
import type { SilenceReport } from './silence-report.ts';
import { timeoutError, type WatchedPool } from './watched-pool.ts';

/** In ticks: how long `orm.close()` lets a handler finish its transaction, and then waits for the end of its session. */
const grace = 3;
const endTimeout = 3;

/**
 * Closes the connections of handlers that a shutdown has given up, once `orm.close()` has waited for them. A pool ends
 * only when all connections are back, and a statement may wait for a row lock forever.
 */
export class GivenUpConnections<Connection> {
  readonly #pool: WatchedPool<Connection>;
  readonly #report: SilenceReport;
  readonly #expired = new AbortController();
  #waited = 0;
  #isWaiting = false;

  constructor(pool: WatchedPool<Connection>, report: SilenceReport) {
    this.#pool = pool;
    this.#report = report;
  }

  /** Whether it waits for the server. Only `tick()` limits that wait, even if the connections have closed meanwhile. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Call it each second while the pool is closing. It hands out no more connections then, so one round is enough. */
  tick(): void {
    if (this.#waited === grace && this.#held().length > 0) this.#report.sessionsEnded = this.#close();
    if (this.#waited === grace + endTimeout) this.#expired.abort();
    this.#waited++;
  }

  #held(): Connection[] {
    return this.#pool.connections().filter(connection => this.#pool.stateOf(connection)?.isGivenUp);
  }

  /** Logs first, because the process may exit as soon as the sessions have ended. Never rejects. */
  async #close(): Promise<void> {
    const held = this.#held();
    const ended = new AbortController();
    this.#report.closingGivenUp(held.length, grace);

    // The server notices a closed socket only when the statement ends, and keeps the locks until then.
    this.#isWaiting = true;
    const result = await unlessAborted(this.#endSessions(held, ended.signal), this.#expired.signal).then(
      haveEnded => ({ haveEnded, error: undefined }),
      (error: unknown) => ({ haveEnded: false, error }),
    );
    this.#isWaiting = false;
    if (!result.haveEnded) this.#report.stillWaiting('session_left', held.length, result.error);
    ended.abort();

    const error = timeoutError('The connection was closed by `orm.close()`: the shutdown had given up its handler.');
    for (const connection of held) {
      if (this.#held().includes(connection)) this.#pool.close(connection, error);
      this.#pool.reclaim?.(connection);
    }
  }

  /** @returns false if a session couldn't be identified, as behind a pooler */
  async #endSessions(held: readonly Connection[], ended: AbortSignal): Promise<boolean> {
    const sessions = await this.#pool.ask!(ended, held).sessions;
    let haveEnded = true;
    for (const connection of held) {
      if (!this.#held().includes(connection)) continue;
      if (!(await sessions.end(connection, { evenIfWorking: true }))) haveEnded = false;
    }

    return haveEnded;
  }
}
