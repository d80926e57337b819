import type { EntityManager } from '@mikro-orm/core';
import { clientPoolOf, unusedPoolOf, type ClientPool, type PostgresqlClient } from '../patches/client-pool.ts';

/** The TCP keepalive delay. Firewalls and load balancers silently drop a connection after some idle minutes. */
const keepAliveMs = 60_000;

/**
 * Connects a dedicated client for LISTEN outside the application's pool, with the pool's options. Returns null if the
 * driver exposes no pool.
 *
 * @param connectionString an alternative address, for when the pool connects to a pooler that doesn't support LISTEN
 * @param stopped aborts connecting, so that an unresponsive server doesn't block shutdown
 */
export async function connectListener(
  em: EntityManager,
  connectionString: string | null,
  stopped: AbortSignal,
): Promise<PostgresqlClient | null> {
  const pool = (await clientPoolOf(em)) ?? (connectionString === null ? null : await unusedPoolOf(em));

  return pool === null ? null : connect(await clientOf(pool, connectionString), stopped);
}

/**
 * Settings missing from the connection string come from the pool, because a string can't hold a rotating password or a
 * certificate authority.
 */
async function clientOf({ Client, settings }: ClientPool, connectionString: string | null): Promise<PostgresqlClient> {
  const given = await settings();
  const { password, ssl } = given;
  const own = { keepAliveInitialDelayMillis: keepAliveMs, ...given, password, keepAlive: true };
  if (connectionString === null) {
    return new Client(own);
  }

  // `pg` treats these modes as full certificate verification, which the pool's `ssl` option may have turned off.
  const address = ssl ? connectionString.replace(/\bsslmode=(prefer|require)\b/, '') : connectionString;
  const client = new Client({ ...own, connectionString: address });
  client.password = client.password || password || null;

  return client;
}

async function connect(client: PostgresqlClient, stopped: AbortSignal): Promise<PostgresqlClient> {
  stopped.throwIfAborted();
  const destroy = () => client.connection.stream.destroy();
  // Without a listener, an error would crash the process, even while connecting.
  client.on('error', () => {});
  stopped.addEventListener('abort', destroy, { once: true });

  try {
    await client.connect();
  } finally {
    stopped.removeEventListener('abort', destroy);
  }

  return client;
}

const disconnectTimeoutMs = 1000;

/** Closes the connection, and destroys the socket if the server doesn't respond in time. Never rejects. */
export async function disconnect(client: PostgresqlClient): Promise<void> {
  const timer = setTimeout(() => client.connection.stream.destroy(), disconnectTimeoutMs);
  await client.end().catch(() => {});
  clearTimeout(timer);
}
