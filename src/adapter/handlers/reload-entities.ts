import { helper, type EntityManager, type EntityMetadata } from '@mikro-orm/core';
import { entitiesOf, isLoaded, isStored } from '../transactions/entity-graph.ts';
import { isChanged } from './pending-changes.ts';

interface Group {
  readonly meta: EntityMetadata;
  readonly schema: string | undefined;
  /** Without it, MikroORM merges only the unchanged properties, and ignores a value that has become null. */
  readonly refresh: boolean;
  readonly entities: object[];
}

/** Reads the entities of the identity map again, and keeps their unflushed changes. */
export async function reloadEntities(em: EntityManager): Promise<void> {
  const groups = new Map<string, Group>();
  for (const entity of entitiesOf(em).filter(each => isStored(each) && isLoaded(each))) {
    const { __meta: meta, __schema: schema } = helper(entity);
    const refresh = !isChanged(em, entity);
    const name = JSON.stringify([meta._id, schema, refresh]);
    const group: Group = groups.get(name) ?? { meta, schema, refresh, entities: [] };
    group.entities.push(entity);
    groups.set(name, group);
  }

  for (const { meta, entities, ...options } of groups.values()) {
    await em.find(meta.class as never, entities as never, { ...options, filters: false, cache: false } as never);
  }
}
