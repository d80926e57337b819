import type { EntityManager } from '@mikro-orm/core';

interface Connection {
  readonly connected?: boolean;
  /** Emptied by `orm.close()`. Tells a closed ORM from one that hasn't connected yet: `connected` is false in both. */
  readonly options: object;
  /** MikroORM 6 */
  getKnex?(): { readonly client: { readonly pool?: { readonly destroyed: boolean } } };
}

/**
 * Throws if the ORM is closed. MikroORM 7 would reconnect for any statement, and the new connections would keep the
 * process alive.
 *
 * @throws Error
 */
export function assertOrmOpen(em: EntityManager): void {
  if (isClosed(em)) {
    throw new Error('The ORM is closed: make this call, and await it, before `orm.close()`.');
  }
}

export function isClosed(em: EntityManager): boolean {
  const { connected, options } = em.getConnection('write') as unknown as Connection;
  return isKnexPoolClosed(em) || (connected === false && !('dbName' in options));
}

/** Whether the ORM is open. A statement after `close()` would make MikroORM 7 reconnect. */
export function isConnected(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as Connection;
  return connection.connected !== false && !isKnexPoolClosed(em);
}

/**
 * Whether a MikroORM 6 ORM is closed or closing, that is, its knex pool is destroyed or gone. A call in flight at that
 * moment never settles, and a call made while the pool is draining waits for a minute.
 */
function isKnexPoolClosed(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as Connection;
  const knex = connection.getKnex?.();

  return knex !== undefined && (knex.client.pool?.destroyed ?? true);
}
