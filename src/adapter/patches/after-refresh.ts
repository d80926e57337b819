import type { EntityManager } from '@mikro-orm/core';

type Options = Partial<Record<'fields' | 'exclude' | 'populate', unknown>>;

/**
 * Calls `listener` after each `refresh()` of this EntityManager, which the library has created.
 *
 * Upstream: MikroORM 6.6 to 7.2 copy a fork's values into the entity and its snapshot, and emit no event for that entity.
 */
export function afterRefresh(em: EntityManager, listener: (entity: object, options: Options) => void): void {
  const refresh = em.refresh.bind(em);

  em.refresh = async (entity, options) => {
    const refreshed = await refresh(entity, options);
    listener(entity, options ?? {});

    return refreshed as never;
  };
}
