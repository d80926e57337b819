import { helper, type EntityManager } from '@mikro-orm/core';
import { clearReferences, collectionsOf, reachableFrom } from './entity-graph.ts';
import { hasUnflushed, isStored } from './has-unflushed.ts';

/**
 * Keeps a later flush from writing the changes of a step that was rolled back, which its retry would repeat.
 * The entities stay managed if possible, so that further changes to them are written.
 */
export function discardUnflushed(
  em: EntityManager,
  entities = reachableFrom(em.getUnitOfWork(false).getIdentityMap().values()),
): void {
  // Clearing `em` is not enough: the flush of any fork that refers to one of these entities cascades to the rest.
  const unsaved = new Set(reachableFrom(entities).filter(entity => !isStored(entity) && helper(entity).__initialized));
  for (const entity of entities.filter(isStored)) {
    clearReferences(entity, unsaved);
    collectionsOf(entity)
      .filter(collection => collection.isDirty())
      .forEach(collection => collection.takeSnapshot());
    try {
      helper(entity).__originalEntityData = em.getComparator().prepareEntity(entity);
    } catch {
      // A custom type has rejected a value, which `hasUnflushed` reports as a change.
    }
  }

  // Calls of `persist()` and `remove()` are not part of a snapshot.
  if (hasUnflushed(em)) {
    em.getUnitOfWork(false).clear();
  }
}
