import type { EntityManager } from '@mikro-orm/core';
import { msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import { withTimeout } from '../../core/loops/waiting.ts';
import { isReadOnly } from '../sql/database-errors.ts';
import { consistingOf } from '../sql/statement-patterns.ts';
import { nativeClientOf } from './native-client.ts';
import { passwordFunctionOf, withCurrentPassword, type KnexClient } from './side-logins.ts';

type Callback = (error: Error | null, ...results: unknown[]) => void;

/** A connection of `mysql2` or `mariadb`. The server knows it by its thread id. */
export interface ThreadClient {
  readonly threadId: number;
  query: (...args: unknown[]) => unknown;
  on(event: 'error', listener: () => void): void;
  destroy(): void;
  /** Returns it to the pool of `mysql2`. knex (MikroORM 6) has its own pool. */
  release?: () => void;
  /** If set, knex discards the connection and logs this value as the reason. */
  __knex__disposed?: unknown;
}

/** The pool of `mysql2` (MikroORM 7.2 and later). */
export interface ThreadPool {
  readonly config: { readonly connectionLimit: number; readonly connectionConfig: object };
  readonly _allConnections: { toArray(): ThreadClient[] };
  getConnection: (callback: (error: Error | null, client?: ThreadClient) => void) => void;
  on(event: 'connection', listener: (client: ThreadClient) => void): void;
}

interface ClientState {
  /** When each statement that hasn't ended was sent, oldest first. Null for a commit or rollback. */
  readonly pending: Array<Micros | null>;
  isReused: boolean;
  mustClose: boolean;
}

const transactionEnd = consistingOf(/(commit|rollback)/);
const states = new WeakMap<ThreadClient, ClientState>();

export function isThreadPool(pool: object | undefined): pool is ThreadPool {
  return pool !== undefined && 'getConnection' in pool && '_allConnections' in pool;
}

export function isThreadClient(client: object): client is ThreadClient {
  return 'threadId' in client;
}

/**
 * Observes a connection's statements, because the drivers have no events for them. The connection is discarded if the
 * server has become read-only, as an old primary does after a failover, or if a rollback has failed. knex's pool calls
 * this for each checkout. No version of `mysql2` 3, knex 3 or Kysely (seen up to 0.29.10) discards it.
 *
 * @param leaks whether Kysely keeps the connection after a failed rollback
 */
export function watchThreadClient(client: ThreadClient, leaks: boolean): void {
  if (states.has(client)) {
    states.get(client)!.isReused = true;
    return;
  }
  const state: ClientState = { pending: [], isReused: false, mustClose: false };
  const [query, release] = [client.query.bind(client), client.release?.bind(client)];
  states.set(client, state);

  // The pool of `mysql2` listens only for the first error, so a second one would crash the process.
  client.on('error', () => {});
  if (release !== undefined) {
    client.release = () => {
      state.isReused = true;
      return state.mustClose ? client.destroy() : release();
    };
  }
  client.query = (...args) => {
    const callback = args.at(-1) as Callback;
    if (typeof callback !== 'function') {
      return query(...args);
    }

    const text = typeof args[0] === 'string' ? args[0] : String((args[0] as { sql?: unknown }).sql);
    const end = transactionEnd.exec(text)?.[1]?.toLowerCase();
    state.pending.push(end === undefined ? uptime.now() : null);

    return query(...args.slice(0, -1), ((error, ...results) => {
      state.pending.shift();
      if (error && (end === 'rollback' || isReadOnly(error))) {
        state.mustClose = true;
        client.__knex__disposed = end === 'rollback' ? 'a rollback has failed' : 'the server is read-only';
        if (end === 'rollback' && leaks) client.release?.();
      }
      if (error && isReadOnly(error)) {
        Object.assign(error, { mayBeOldServer: state.isReused });
      }
      callback(error, ...results);
    }) satisfies Callback);
  };
}

/** For how long the connection's current statement has run. Null if it is idle, commits or rolls back. */
export function busyMsOf(client: ThreadClient): number | null {
  const sentAt = states.get(client)?.pending[0] ?? null;
  return sentAt === null ? null : msBetween(sentAt, uptime.now());
}

type ClientClass = new (options: { readonly config: object }) => ThreadClient & {
  connect(callback: (error: Error | null) => void): void;
};

interface Connection6 {
  getKnex?(): { readonly client: KnexClient & { acquireRawConnection(): Promise<ThreadClient> } };
}

/**
 * Cancels the running statements of these connections through a connection outside the pool, which may be exhausted.
 *
 * @param clients called as late as possible, because a connection may have moved on to another statement
 */
export async function killQueries(em: EntityManager, clients: () => ThreadClient[], timeout: number): Promise<void> {
  const [sample] = clients();
  if (sample === undefined) {
    return;
  }

  const control = await connect(em, sample);
  try {
    for (const client of clients()) {
      if (clients().includes(client)) {
        await send(control, `kill query ${Number(client.threadId)}`, timeout);
      }
    }
  } finally {
    control.destroy();
  }
}

/** The class of `mysql2` that a pooled connection extends. */
export function baseClassOf(pooled: ThreadClient): ClientClass {
  return Object.getPrototypeOf(pooled.constructor) as ClientClass;
}

async function connect(em: EntityManager, sample: ThreadClient): Promise<ThreadClient> {
  const knex = (em.getConnection('write') as Connection6).getKnex?.();
  if (knex !== undefined) {
    return (await withCurrentPassword(knex.client)).acquireRawConnection();
  }

  const { config } = (await nativeClientOf(em)) as ThreadPool;
  const password = await passwordFunctionOf(em)?.();
  const current = password === undefined ? {} : { password };
  const control = new (baseClassOf(sample))({
    config: Object.assign(Object.create(config.connectionConfig) as object, current),
  });
  // Without a listener, a broken connection would crash the process. The pending call rejects anyway.
  control.on('error', () => {});

  return new Promise((resolve, reject) => control.connect(error => (error ? reject(error) : resolve(control))));
}

function send(control: ThreadClient, sql: string, timeoutMs: number): Promise<void> {
  return withTimeout(timeoutMs, "The server didn't answer.", () => {
    return new Promise((resolve, reject) =>
      control.query(sql, (error: Error | null) => (error ? reject(error) : resolve())),
    );
  });
}
