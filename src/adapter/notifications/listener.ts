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
  /** Returns null if the driver can't provide a connection to listen on. */
  readonly connect: (stopped: AbortSignal) => Promise<PostgresqlClient | null>;
  /** Sends a NOTIFY to the channel from another connection. Rejects if it can't be sent. */
  readonly call: (channel: string) => Promise<void>;
  readonly onNotification: (payload: string | undefined) => void;
  /** Called when listening starts. Earlier notifications were missed. */
  readonly onListening: () => void;
  readonly logger: Logger;
  /** The heartbeat interval. @default three minutes */
  readonly callEveryMs?: number;
}

const firstRetryMs = 1000;
const longestRetryMs = 30_000;
/** How long to wait for the heartbeat notification to arrive. */
const patienceMs = 3000;

/**
 * Runs LISTEN on a dedicated connection and reconnects when it is lost. A connection may look alive but receive
 * nothing: behind a pooler, dropped by a firewall, or left on a former primary. So the listener periodically sends
 * itself a heartbeat notification.
 */
export class Listener {
  readonly #parts: ListenerParts;
  /** A private channel for heartbeats. */
  readonly #ownChannel = `durable_job_${randomUUID().replaceAll('-', '')}`;
  readonly #backOff = new BackOff(firstRetryMs, longestRetryMs);
  #isTroubled = false;
  #stopping: AbortController | null = null;
  #listening: Promise<void> = Promise.resolve();

  constructor(parts: ListenerParts) {
    this.#parts = parts;
  }

  /** Starts listening in the background. Failed connections are retried indefinitely. */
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
   * Listens until the connection ends, a heartbeat is missed, or `stopped` is aborted.
   *
   * @throws if listening couldn't start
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
    // Disable `idle_session_timeout`, which some servers set. The setting doesn't exist before PostgreSQL 14.
    await client.query(
      `select set_config(name, '0', false) from pg_settings where name = 'idle_session_timeout'; listen ${this.#ownChannel}`,
    );
    await client.query(`listen ${await this.#parts.channel()}`);
    this.#parts.onListening();
  }

  /** Sends a heartbeat and returns whether it failed to arrive. Returns false if it couldn't be sent. */
  async #isDeaf(heard: WakeUp, over: AbortSignal): Promise<boolean> {
    let isSent = false;
    heard.clear();
    await sleep(null, over, wake => {
      const sent = this.#parts.call(this.#ownChannel).then(() => void (isSent = true));
      void sent.catch(() => {}).then(wake);
    });

    if (isSent) {
      await heard.wait(patienceMs, over);
      // In a busy process the notification may still be unread on the socket, so let the event loop poll once.
      await nextTurn();
    }
    if (heard.isPending) {
      this.#recovered();
    }

    return isSent && !heard.isPending;
  }

  /** Logs only the first failure until the listener recovers. */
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
