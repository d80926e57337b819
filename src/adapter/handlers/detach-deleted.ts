import { ChangeSetType, helper, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { clearReferences, collectionsOf, reachableFrom, relationsOf, targetsOf } from './entity-graph.ts';
import { isStored } from './has-unflushed.ts';

/**
 * Detaches from `em` the entities that a flush has deleted. They have lost their snapshots, so
 * the next flush of `em` would insert each one that it can reach.
 */
export function detachDeleted(em: EntityManager, flushed: UnitOfWork): void {
  const deleted = new Set(deletedBy(flushed));
  const unitOfWork = em.getUnitOfWork(false);
  const entities = deleted.size === 0 ? [] : reachableFrom(unitOfWork.getIdentityMap().values());
  const own = new Set(entities.filter(entity => isDeleted(entity, deleted)));
  if (own.size === 0 && unitOfWork !== flushed) {
    return;
  }

  const assigned = entities.flatMap(relationsOf).filter(({ entity, name, value }) => {
    return value !== undefined || (unitOfWork === flushed && isUnset(entity, name));
  });
  const cleanCollections = entities.flatMap(collectionsOf).filter(collection => !collection.isDirty());
  for (const entity of own) {
    // The flush has updated its own identity map, where a new entity may now have the same key.
    if (unitOfWork !== flushed || isStored(entity)) unitOfWork.unsetIdentity(entity);
  }
  // `unsetIdentity` misses entities outside the identity map, and relations to a base class.
  entities.filter(isStored).forEach(entity => clearReferences(entity, own));

  // Flushing a cleared reference as a change could overwrite a newer foreign key.
  cleanCollections.filter(collection => collection.isDirty()).forEach(collection => collection.takeSnapshot());
  for (const { entity, name } of assigned) {
    const snapshot = helper(entity).__originalEntityData;
    if (snapshot && Reflect.get(entity, name) === undefined) Reflect.deleteProperty(snapshot, name);
  }
}

export function deletedBy(flushed: UnitOfWork): object[] {
  return flushed
    .getChangeSets()
    .filter(({ type }) => type === ChangeSetType.DELETE || type === ChangeSetType.DELETE_EARLY)
    .map(({ entity }): object => entity);
}

/** A reference that is part of a primary key can't be cleared, so its owner counts as deleted too. */
function isDeleted(entity: object, deleted: ReadonlySet<object>): boolean {
  const parents = helper(entity).__meta.primaryKeys.flatMap(name => targetsOf(Reflect.get(entity, name)));

  return deleted.has(entity) || parents.some(parent => isDeleted(parent, deleted));
}

/**
 * A flush deletes its own entities' references to what it has deleted, but leaves them in the snapshots. An embeddable's
 * reference is never in `__data`.
 */
function isUnset(entity: object, name: string): boolean {
  const { __data: data, __meta: meta } = helper(entity);
  return !(name in data) && !meta.relations.some(relation => relation.name === name && relation.embedded);
}
