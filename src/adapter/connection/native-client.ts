import type { EntityManager } from '@mikro-orm/core';
import { hasHiddenPool, hiddenPoolOf } from './hidden-pool.ts';

/**
 * The native client under MikroORM 7: a `pg` pool or, from 7.2 on, a `mysql2` pool or a better-sqlite3 database.
 * Undefined if the driver exposes none (MikroORM 6, an application-supplied Kysely) or can't provide it at the moment.
 */
export async function nativeClientOf(em: EntityManager): Promise<object | undefined> {
  const connection = em.getConnection('write') as unknown as { getNativeClient?(): Promise<object> };
  const client = hasHiddenPool(em) ? hiddenPoolOf(em) : connection.getNativeClient?.();

  return client?.catch(() => undefined);
}
