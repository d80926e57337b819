import { helper, Reference, ReferenceKind, Utils, type EntityManager, type EntityProperty } from '@mikro-orm/core';

/**
 * Whether a flush would write anything. It only compares snapshots: `computeChangeSets()` would also run the
 * application's `onCreate` and `onUpdate` hooks and change its entities.
 */
export function hasUnflushed(em: EntityManager): boolean {
  const unitOfWork = em.getUnitOfWork(false);
  if (unitOfWork.getRemoveStack().size > 0 || [...unitOfWork.getOrphanRemoveStack()].some(isStored)) {
    return true;
  }

  // The persist stack also holds the loaded items of one-to-many collections.
  if ([...unitOfWork.getPersistStack()].some(isNew)) {
    return true;
  }

  return unitOfWork
    .getIdentityMap()
    .values()
    .some(entity => isStored(entity) && (hasChangedRelation(entity) || hasChangedColumn(em, entity)));
}

export function isStored(entity: object): boolean {
  return helper(entity).__originalEntityData !== undefined;
}

/** Whether a flush would insert the entity. A deleted entity has no snapshot either, but is still marked as managed. */
function isNew(entity: object): boolean {
  const { __managed, __meta } = helper(entity);

  return !isStored(entity) && !__managed && !__meta.readonly;
}

function hasChangedRelation(entity: object): boolean {
  return helper(entity).__meta.relations.some(property => {
    return property.persist !== false && isChanged(property, (entity as Record<string, unknown>)[property.name]);
  });
}

/**
 * Detects new related entities and pivot table changes. Unlike a changed foreign key, they don't show up in the owner's
 * columns.
 */
function isChanged({ kind, owner }: EntityProperty, value: unknown): boolean {
  if (!Utils.isCollection<object>(value)) {
    return Utils.isEntity(value, true) && isNew(Reference.unwrapReference(value as object));
  }
  if (!value.isDirty()) {
    return false;
  }

  const items = value.getItems(false);
  if (kind !== ReferenceKind.MANY_TO_MANY || !owner) {
    return items.some(isNew);
  }

  const stored = value.getSnapshot();
  return stored?.length !== items.length || items.some((item, index) => item !== stored[index]);
}

function hasChangedColumn(em: EntityManager, entity: object): boolean {
  const { __meta: meta, __originalEntityData: stored } = helper(entity);
  if (meta.readonly) {
    return false;
  }

  const comparator = em.getComparator();
  // The snapshot of an unloaded reference may lack its primary key and discriminator.
  const identity: Array<string | undefined> = [...meta.primaryKeys, meta.root.discriminatorColumn];
  try {
    const changes = comparator.diffEntities(meta.class as never, stored!, comparator.prepareEntity(entity));
    return Object.keys(changes).some(name => !identity.includes(name));
  } catch {
    // A custom type rejected the value, so it differs from the loaded one. `hasUnflushed` only decides whether to warn
    // that a job handler left changes unflushed, and must not fail the job.
    return true;
  }
}
