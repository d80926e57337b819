import type { EntityManager } from '@mikro-orm/core';

interface KnexConnection {
  getKnex?(): { readonly client: { readonly pool?: { readonly destroyed: boolean } } };
}

/**
 * Whether a MikroORM 6 ORM is closed or closing, that is, its knex pool is destroyed or gone. A call in flight at that
 * moment never settles, and a call made while the pool is draining waits for a minute.
 */
export function hasNoPool(em: EntityManager): boolean {
  const connection = em.getConnection('write') as unknown as KnexConnection;
  const knex = connection.getKnex?.();

  return knex !== undefined && (knex.client.pool?.destroyed ?? true);
}
