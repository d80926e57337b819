import { ChangeSetType, helper, Utils, type Collection, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { hasChangedColumn, isStored } from './has-unflushed.ts';

/**
 * Detaches from `em` those of its entities that another EntityManager's flush has deleted. They have lost their
 * snapshots, so the next flush of `em` would insert them again.
 */
export function detachDeleted(em: EntityManager, flushed: UnitOfWork): void {
  const deletions = flushed
    .getChangeSets()
    .filter(({ type }) => type === ChangeSetType.DELETE || type === ChangeSetType.DELETE_EARLY);
  const deleted = new Set<object>(deletions.map(({ entity }) => entity));
  const unitOfWork = em.getUnitOfWork(false);
  const entities = deleted.size === 0 ? [] : unitOfWork.getIdentityMap().values();
  const collections = entities.flatMap(collectionsOf);
  // Items that a page has loaded into a collection are not in this identity map, but a flush cascades to them.
  const items = collections.flatMap(collection => collection.getItems(false));
  const own = new Set([...entities, ...items].filter(entity => deleted.has(entity)));
  if (own.size === 0) {
    return;
  }

  const unchanged = entities.filter(entity => isStored(entity) && !hasChangedColumn(em, entity));
  const cleanCollections = collections.filter(collection => !collection.isDirty());
  own.forEach(entity => unitOfWork.unsetIdentity(entity));

  // `unsetIdentity` also clears references to the entity. Flushing that as a change could overwrite a newer foreign key.
  cleanCollections.filter(collection => collection.isDirty()).forEach(collection => collection.takeSnapshot());
  for (const entity of unchanged) {
    helper(entity).__originalEntityData &&= em.getComparator().prepareEntity(entity);
  }
}

function collectionsOf(entity: object): Array<Collection<object>> {
  const { relations } = helper(entity).__meta;
  const values = relations.map(({ name }) => (entity as Record<string, unknown>)[name]);

  return values.filter(value => Utils.isCollection<object>(value));
}
