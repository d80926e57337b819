import {
  ChangeSetType,
  helper,
  Reference,
  Utils,
  type Collection,
  type EntityManager,
  type UnitOfWork,
} from '@mikro-orm/core';
import { isStored } from './has-unflushed.ts';

/**
 * Detaches from `em` the entities that another EntityManager's flush has deleted. They have lost their snapshots, so
 * the next flush of `em` would insert each one that it can reach.
 */
export function detachDeleted(em: EntityManager, flushed: UnitOfWork): void {
  const deletions = flushed
    .getChangeSets()
    .filter(({ type }) => type === ChangeSetType.DELETE || type === ChangeSetType.DELETE_EARLY);
  const deleted = new Set<object>(deletions.map(({ entity }) => entity));
  const unitOfWork = em.getUnitOfWork(false);
  const entities = deleted.size === 0 ? [] : reachableFrom(unitOfWork.getIdentityMap().values());
  const own = entities.filter(entity => deleted.has(entity));
  if (own.length === 0) {
    return;
  }

  const assigned = entities.flatMap(relationsOf).filter(({ value }) => value !== undefined);
  const cleanCollections = entities.flatMap(collectionsOf).filter(collection => !collection.isDirty());
  own.forEach(entity => unitOfWork.unsetIdentity(entity));
  entities.filter(isStored).forEach(entity => clearReferences(entity, deleted));

  // Flushing a cleared reference as a change could overwrite a newer foreign key.
  cleanCollections.filter(collection => collection.isDirty()).forEach(collection => collection.takeSnapshot());
  for (const { entity, name } of assigned) {
    const snapshot = helper(entity).__originalEntityData;
    if (snapshot && Reflect.get(entity, name) === undefined) Reflect.deleteProperty(snapshot, name);
  }
}

/** What a page loads into a relation is not in the owner's identity map, but a flush cascades to it. */
function reachableFrom(roots: readonly object[]): object[] {
  const found = new Set(roots);
  for (const entity of found) {
    relationsOf(entity).forEach(({ value }) => targetsOf(value).forEach(target => found.add(target)));
  }

  return [...found];
}

/** `unsetIdentity` does this only for entities in the identity map. */
function clearReferences(entity: object, deleted: ReadonlySet<object>): void {
  for (const { name, value } of relationsOf(entity)) {
    for (const target of targetsOf(value).filter(each => deleted.has(each))) {
      if (Utils.isCollection<object>(value)) value.removeWithoutPropagation(target);
      else delete helper(entity).__data[name];
    }
  }
}

function collectionsOf(entity: object): Array<Collection<object>> {
  return relationsOf(entity).flatMap(({ value }) => (Utils.isCollection<object>(value) ? [value] : []));
}

function relationsOf(entity: object): Array<{ entity: object; name: string; value: unknown }> {
  return helper(entity).__meta.relations.map(({ name }) => ({
    entity,
    name,
    value: (entity as Record<string, unknown>)[name],
  }));
}

function targetsOf(value: unknown): object[] {
  if (Utils.isCollection<object>(value)) {
    return value.getItems(false);
  }

  return Utils.isEntity(value, true) ? [Reference.unwrapReference(value as object)] : [];
}
