import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { sha256 } from '../../core/basics/sha256.ts';
import type { Hint } from '../../core/contracts/hint-channel.ts';
import type { PostgresqlClient } from '../connection/client-pool.ts';
import type { Run } from '../sql/session.ts';
import { sql, type Statement } from '../sql/statement.ts';
import { Listener } from './listener.ts';

/** What one notification says; who sent it needn't hear it. */
interface Notification {
  readonly from: string;
  readonly due?: true;
  readonly recurring?: true;
  readonly room?: true;
  readonly message?: true;
  readonly cancel?: readonly JobKey[];
}

interface NotificationsParts {
  /** Sends a statement on a connection of the library's own; null while the ORM is closed. */
  readonly run: () => Run | null;
  readonly connect: (stopped: AbortSignal) => Promise<PostgresqlClient | null>;
  /** Unique among all that tell and don't hear each other otherwise. */
  readonly sender: string;
  /** Hands on what other processes said. */
  readonly onHint: (hint: Hint) => void;
  /** The job table with its schema, as SQL writes it: whoever shares it shares the channel. May have to ask the database. */
  readonly table: (run: Run) => Promise<string>;
  readonly logger: Logger;
}

const coalesceMs = 10;
/** NOTIFY takes up to 8,000 bytes. */
const maxPayloadBytes = 7900;

/**
 * Tells the executors of other processes what was committed, by LISTEN and NOTIFY. Only hints: whatever is lost is found by
 * polling. Sent after the commit, never in the host's transaction, where NOTIFY takes one lock for the commits of the whole server
 * (measured: 15,000 to 5,000 commits a second); at most one in 10 ms.
 */
export class Notifications {
  readonly #parts: NotificationsParts;
  readonly #listener: Listener;
  #pending: { due?: true; recurring?: true; room?: true; message?: true; cancel: JobKey[] } | null = null;
  #isResting = false;
  #isSendingBroken = false;

  constructor(parts: NotificationsParts) {
    this.#parts = parts;
    this.#listener = new Listener({
      channel: () => this.#channel(this.#run()),
      connect: parts.connect,
      call: channel => this.#call(channel),
      onNotification: payload => this.#heard(payload),
      onListening: () => parts.onHint({ kind: 'missed' }),
      logger: parts.logger,
    });
  }

  send(hint: Hint): void {
    if (hint.kind === 'missed') {
      return;
    }

    this.#pending ??= { cancel: [] };
    if (hint.kind === 'cancel') {
      this.#pending.cancel.push(hint.key);
    } else {
      this.#pending[hint.kind] = true;
    }
    if (!this.#isResting) {
      this.#flush();
    }
  }

  /** Begins to listen, in the background. */
  listen(): void {
    this.#listener.start();
  }

  /** Resolves when the connection is closed. */
  async stop(): Promise<void> {
    await this.#listener.stop();
  }

  #flush(): void {
    const pending = this.#pending;
    const run = this.#parts.run();
    this.#pending = null;
    if (pending === null || run === null) {
      return;
    }

    this.#isResting = true;
    setTimeout(() => {
      this.#isResting = false;
      this.#flush();
    }, coalesceMs).unref();
    void this.#notify(run, { from: this.#parts.sender, ...pending });
  }

  async #notify(run: Run, notification: Notification): Promise<void> {
    // A cancel that doesn't fit is seen with the next renewal.
    const whole = JSON.stringify(notification);
    const payload =
      Buffer.byteLength(whole) <= maxPayloadBytes ? whole : JSON.stringify({ ...notification, cancel: [] });

    try {
      await run(notify(await this.#channel(run), payload));
      this.#isSendingBroken = false;
    } catch (error) {
      if (!this.#isSendingBroken && this.#parts.run() !== null) {
        this.#isSendingBroken = true;
        this.#parts.logger.warn(
          { event: 'notify_failed', error },
          'could not notify other processes of a commit; they will find the jobs by polling',
        );
      }
    }
  }

  async #call(channel: string): Promise<void> {
    await this.#run()(notify(channel, ''));
    // What a close overtook was given up in silence.
    this.#run();
  }

  /** @throws Error when the ORM is closed */
  #run(): Run {
    const run = this.#parts.run();
    if (run === null) {
      throw new Error('The ORM is closed.');
    }

    return run;
  }

  async #channel(run: Run): Promise<string> {
    return `durable_job_${sha256(await this.#parts.table(run)).slice(0, 16)}`;
  }

  #heard(payload: string | undefined): void {
    const { from, due, recurring, room, message, cancel = [] } = parsed(payload);
    if (from === this.#parts.sender) {
      return;
    }

    if (due) {
      this.#parts.onHint({ kind: 'due' });
    }
    if (recurring) {
      this.#parts.onHint({ kind: 'recurring' });
    }
    if (room) {
      this.#parts.onHint({ kind: 'room' });
    }
    if (message) {
      this.#parts.onHint({ kind: 'message' });
    }
    cancel.forEach(key => this.#parts.onHint({ kind: 'cancel', key }));
  }
}

/** A hint needn't survive a crash: with a flush of its own it would stand in the way of those of the commits it tells of. */
function notify(channel: string, payload: string): Statement {
  return sql`select pg_notify(${channel}, ${payload}), set_config('synchronous_commit', 'off', true)`;
}

/** Whoever may connect may notify: what can't be read says nothing. */
function parsed(payload: string | undefined): Partial<Notification> {
  try {
    const { from, due, recurring, room, message, cancel } = JSON.parse(payload ?? '{}') as Partial<Notification>;
    return { from, due, recurring, room, message, cancel: Array.isArray(cancel) ? cancel.filter(isKey) : [] };
  } catch {
    return {};
  }
}

function isKey(key: unknown): key is JobKey {
  const { scope, id } = (key ?? {}) as Partial<JobKey>;
  return typeof scope === 'string' && typeof id === 'string';
}
