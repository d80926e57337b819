import type { EntityManager } from '@mikro-orm/core';
import { nativeClientOf } from '../native-client.ts';
import type { ThreadClient, ThreadPool } from './thread-clients.ts';

type ClientClass = new (options: { readonly config: object }) => ThreadClient & {
  connect(callback: (error: Error | null) => void): void;
};

interface Connection6 {
  getKnex?(): { readonly client: { acquireRawConnection(): Promise<ThreadClient> } };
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
    return knex.client.acquireRawConnection();
  }

  const { config } = (await nativeClientOf(em)) as ThreadPool;
  const control = new (baseClassOf(sample))({ config: Object.create(config.connectionConfig) as object });
  // Without a listener, a broken connection would crash the process. The pending call rejects anyway.
  control.on('error', () => {});

  return new Promise((resolve, reject) => control.connect(error => (error ? reject(error) : resolve(control))));
}

function send(control: ThreadClient, sql: string, timeoutMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error("The server didn't answer.")), timeoutMs);
    control.query(sql, (error: Error | null) => {
      clearTimeout(timer);
      return error ? reject(error) : resolve();
    });
  });
}
