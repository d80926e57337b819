import { uptime } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { sha256 } from '../../core/basics/sha256.ts';
import { msBetween } from '../../core/basics/time.ts';
import type { Hint } from '../../core/contracts/store-hint.ts';
import type { PostgresqlClient } from '../patches/client-pool.ts';
import { sql, type Run, type Statement } from '../sql/statement.ts';
import { Listener } from './listener.ts';
import { hintsOf, payloadOf } from './notification-payload.ts';

interface NotificationsDeps {
  /** Returns a function that sends statements on the library's own connections, or null if the ORM is closed. */
  readonly run: () => Run | null;
  readonly connect: (stopped: AbortSignal) => Promise<PostgresqlClient | null>;
  /** The payload's `from`. Shared by the `Jobs` instances on one ORM, which notify each other without the database. */
  readonly sender: string;
  /** Receives the hints (wake-up notifications) from other processes. */
  readonly onHint: (hint: Hint) => void;
  /** Returns the schema-qualified job table name, which determines the channel name. May query the database. */
  readonly table: (run: Run) => Promise<string>;
  readonly logger: Logger;
}

/**
 * How long further hints are collected after a notification. The first pause is short, so that occasional commits are
 * rarely delayed. While hints keep arriving, the longer one limits the number of statements.
 */
const firstPauseMs = 4;
const busyPauseMs = 10;
/**
 * The shortest time between two `room` hints. The executor whose job has ended usually takes the free slot itself, and
 * each hint makes all others poll.
 */
const roomPauseMs = 50;
/** The shortest time between two warnings. A connection that comes and goes would otherwise flood the log. */
const warningPauseMs = 60_000;

/**
 * Notifies executors in other processes of commits, using LISTEN/NOTIFY. Notifications are only hints: polling covers
 * any that are lost. They are sent after the commit, never in the application's transaction, where NOTIFY takes a
 * server-wide lock until the commit is on disk.
 */
export class Notifications {
  readonly #deps: NotificationsDeps;
  readonly #listener: Listener;
  #pending: Hint[] = [];
  /** The last channel name, because hashing it for each notification is a measurable part of an enqueue. */
  #named: { readonly table: string; readonly channel: string } | null = null;
  #isCoalescing = false;
  #room: 'idle' | 'pausing' | 'pending' = 'idle';
  #isSendingBroken = false;
  #warnedAt = -Infinity;

  constructor(deps: NotificationsDeps) {
    this.#deps = deps;
    this.#listener = new Listener({
      channel: () => this.#channel(this.#run()),
      connect: deps.connect,
      sendHeartbeat: channel => this.#sendHeartbeat(channel),
      onNotification: payload => hintsOf(payload, deps.sender).forEach(hint => deps.onHint(hint)),
      onListening: () => deps.onHint({ kind: 'missed' }),
      logger: deps.logger,
    });
  }

  send(hint: Hint): void {
    if (hint.kind === 'missed' || (hint.kind === 'room' && this.#postponesRoom())) {
      return;
    }

    this.#pending.push(hint);
    if (!this.#isCoalescing) {
      this.#flush(firstPauseMs);
    }
  }

  /** Starts listening in the background. */
  listen(): void {
    this.#listener.start();
  }

  /** Resolves when the connection is closed. */
  async stop(): Promise<void> {
    await this.#listener.stop();
  }

  #postponesRoom(): boolean {
    if (this.#room !== 'idle') {
      this.#room = 'pending';
      return true;
    }

    this.#room = 'pausing';
    setTimeout(() => {
      const isPending = this.#room === 'pending';
      this.#room = 'idle';
      if (isPending) this.send({ kind: 'room' });
    }, roomPauseMs).unref();
    return false;
  }

  #flush(pauseMs: number): void {
    const pending = this.#pending;
    const run = this.#deps.run();
    this.#pending = [];
    if (pending.length === 0 || run === null) {
      return;
    }

    this.#isCoalescing = true;
    setTimeout(() => {
      this.#isCoalescing = false;
      this.#flush(busyPauseMs);
    }, pauseMs).unref();
    void this.#notify(run, payloadOf(this.#deps.sender, pending));
  }

  async #notify(run: Run, payload: string): Promise<void> {
    try {
      await run(notify(await this.#channel(run), payload));
      this.#isSendingBroken = false;
    } catch (error) {
      const mayWarn = !this.#isSendingBroken && msBetween(this.#warnedAt, uptime.now()) >= warningPauseMs;
      if (mayWarn && this.#deps.run() !== null) {
        this.#isSendingBroken = true;
        this.#warnedAt = uptime.now();
        this.#deps.logger.warn(
          { event: 'notify_failed', error },
          'could not notify other processes of a commit; they will find the jobs by polling',
        );
      }
    }
  }

  async #sendHeartbeat(channel: string): Promise<void> {
    await this.#run()(notify(channel, ''));
    // Throws if the ORM was closed meanwhile, because the statement may then have been dropped silently.
    this.#run();
  }

  /** @throws Error when the ORM is closed */
  #run(): Run {
    const run = this.#deps.run();
    if (run === null) {
      throw new Error('The ORM is closed.');
    }

    return run;
  }

  async #channel(run: Run): Promise<string> {
    const table = await this.#deps.table(run);
    if (this.#named?.table !== table) {
      this.#named = { table, channel: `durable_job_${sha256(table).slice(0, 16)}` };
    }

    return this.#named.channel;
  }
}

/**
 * Turns `synchronous_commit` off: a hint needn't survive a crash, and its WAL flush would delay those of the commits
 * that it announces.
 */
function notify(channel: string, payload: string): Statement {
  return sql`select pg_notify(${channel}, ${payload}), set_config('synchronous_commit', 'off', true)`;
}
