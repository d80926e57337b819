import type { EntityManager } from '@mikro-orm/core';
import { hasNoPool } from './has-no-pool.ts';

interface Connection {
  readonly connected?: boolean;
  /** Emptied on close. Tells a closed ORM from an unused one, which isn't connected either. */
  readonly options: object;
}

/**
 * Throws if the ORM is closed. MikroORM 7 would reconnect for any statement, and the new connections would keep the
 * process alive.
 *
 * @throws Error
 */
export function refuseClosed(em: EntityManager): void {
  if (isClosed(em)) {
    throw new Error('The ORM is closed: make this call, and await it, before `orm.close()`.');
  }
}

export function isClosed(em: EntityManager): boolean {
  const { connected, options } = em.getConnection('write') as unknown as Connection;
  return hasNoPool(em) || (connected === false && !('dbName' in options));
}
