import type { EntityManager } from '@mikro-orm/core';
import { hasHiddenPool, hiddenPoolOf } from './hidden-pool.ts';

/**
 * The driver's own client beneath MikroORM 7: a pool of `pg`, or from 7.2 on a database of better-sqlite3. Undefined where the
 * driver gives none (MikroORM 6, a Kysely that the host made itself), or none now.
 */
export async function nativeClientOf(em: EntityManager): Promise<object | undefined> {
  const connection = em.getConnection('write') as unknown as { getNativeClient?(): Promise<object> };
  const client = hasHiddenPool(em) ? hiddenPoolOf(em) : connection.getNativeClient?.();

  return client?.catch(() => undefined);
}
