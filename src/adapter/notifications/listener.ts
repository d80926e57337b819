import { randomUUID } from 'node:crypto';
import type { Logger } from '../../core/basics/logger.ts';
import { BackOff } from '../../core/loops/back-off.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import { sleep } from '../../core/loops/sleep.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';
import type { PostgresqlClient } from '../connection/client-pool.ts';
import { disconnect } from './connect-listener.ts';

interface ListenerParts {
  readonly channel: () => Promise<string>;
  /** Null: the driver provides no connection for it. */
  readonly connect: (stopped: AbortSignal) => Promise<PostgresqlClient | null>;
  /** Notifies a channel on another connection; rejects where it can't. */
  readonly call: (channel: string) => Promise<void>;
  readonly onNotification: (payload: string | undefined) => void;
  /** It listens from now on: what came before was missed. */
  readonly onListening: () => void;
  readonly logger: Logger;
  /** @default every three minutes */
  readonly callEveryMs?: number;
}

const firstRetryMs = 1000;
const longestRetryMs = 30_000;
/** How long its own call may be on its way. */
const patienceMs = 3000;

/**
 * Listens on a connection of its own, which it replaces when that is lost. A connection may look alive and be deaf: lent by a pooler,
 * forgotten by a firewall, or left on a server that is no longer in charge. So it calls itself from time to time.
 */
export class Listener {
  readonly #parts: ListenerParts;
  /** Nobody else is called by it. */
  readonly #ownChannel = `durable_job_${randomUUID().replaceAll('-', '')}`;
  readonly #backOff = new BackOff(firstRetryMs, longestRetryMs);
  #isTroubled = false;
  #stopping: AbortController | null = null;
  #listening: Promise<void> = Promise.resolve();

  constructor(parts: ListenerParts) {
    this.#parts = parts;
  }

  /** Begins to listen, in the background: a connection that can't be had is tried again and again. */
  start(): void {
    if (this.#stopping === null) {
      this.#stopping = new AbortController();
      this.#listening = this.#listenUntil(this.#stopping.signal);
    }
  }

  /** Resolves when the connection is closed. */
  async stop(): Promise<void> {
    this.#stopping?.abort();
    this.#stopping = null;
    await this.#listening;
  }

  async #listenUntil(stopped: AbortSignal): Promise<void> {
    while (!stopped.aborted) {
      try {
        const client = await this.#parts.connect(stopped);
        if (client === null) {
          this.#parts.logger.info(
            { event: 'listen_unavailable' },
            'the driver provides no connection to listen on; executors rely on polling',
          );
          return;
        }
        await this.#hold(client, stopped);
      } catch (error) {
        this.#failed('listen_failed', error, stopped);
      }

      await sleep(this.#backOff.next(), stopped);
    }
  }

  /**
   * Listens until the connection ends or is deaf, or `stopped` is aborted.
   *
   * @throws when it could not even begin to listen
   */
  async #hold(client: PostgresqlClient, stopped: AbortSignal): Promise<void> {
    const ended = new AbortController();
    const over = AbortSignal.any([stopped, ended.signal]);
    const heard = new WakeUp();
    client.on('error', error => ended.abort(error));
    client.on('end', () => ended.abort(null));
    client.on('notification', ({ channel, payload }) => {
      heard.notify();
      if (channel !== this.#ownChannel) {
        this.#parts.onNotification(payload);
      }
    });

    try {
      await Promise.race([this.#begin(client), sleep(null, over)]);

      while (!(await this.#isDeaf(heard, over)) && !over.aborted) {
        await sleep(this.#parts.callEveryMs ?? 180_000, over);
      }
      this.#failed(ended.signal.aborted ? 'listen_lost' : 'listen_deaf', ended.signal.reason, stopped);
    } finally {
      ended.abort();
      await disconnect(client);
    }
  }

  async #begin(client: PostgresqlClient): Promise<void> {
    // Some servers end idle sessions; before PostgreSQL 14 none has this setting.
    await client.query(
      `select set_config(name, '0', false) from pg_settings where name = 'idle_session_timeout'; listen ${this.#ownChannel}`,
    );
    await client.query(`listen ${await this.#parts.channel()}`);
    this.#parts.onListening();
  }

  /** Whether its call doesn't come back. Where none can be sent nothing is known. */
  async #isDeaf(heard: WakeUp, over: AbortSignal): Promise<boolean> {
    let isSent = false;
    heard.clear();
    await sleep(null, over, wake => {
      const sent = this.#parts.call(this.#ownChannel).then(() => void (isSent = true));
      void sent.catch(() => {}).then(wake);
    });

    if (isSent) {
      await heard.wait(patienceMs, over);
      // What came to a busy process is read before its next turn.
      await nextTurn();
    }
    if (heard.isPending) {
      this.#recovered();
    }

    return isSent && !heard.isPending;
  }

  /** Said once, until it hears again. */
  #failed(event: keyof typeof troubles, error: unknown, stopped: AbortSignal): void {
    if (!this.#isTroubled && !stopped.aborted) {
      this.#isTroubled = true;
      this.#parts.logger.warn({ event, error }, troubles[event]);
    }
  }

  #recovered(): void {
    this.#backOff.reset();
    if (this.#isTroubled) {
      this.#isTroubled = false;
      this.#parts.logger.info({ event: 'listen_recovered' }, 'listening for notifications again');
    }
  }
}

const gone = 'the LISTEN connection is down; executors rely on polling until it is restored';
const troubles = {
  listen_failed: gone,
  listen_lost: gone,
  listen_deaf:
    'the LISTEN connection receives no notifications, so executors rely on polling; if it goes through a ' +
    'pooler in transaction mode, set `notifications: { connectionString }` to an address that bypasses the ' +
    'pooler',
} as const;
