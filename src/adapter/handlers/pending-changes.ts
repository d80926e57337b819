import { isDeepStrictEqual } from 'node:util';
import {
  Cascade,
  helper,
  ReferenceKind,
  Utils,
  type Collection,
  type EntityManager,
  type EntityMetadata,
  type EntityProperty,
} from '@mikro-orm/core';
import {
  collectionsOf,
  entitiesOf,
  isNew,
  isStored,
  snapshotOf,
  targetsOf,
  type Values,
} from '../transactions/state/entity-graph.ts';

/** Whether a flush would write anything. */
export function hasUnflushed(em: EntityManager): boolean {
  return removedIn(em).length > 0 || changedIn(em).length > 0;
}

/**
 * The entities that a flush would insert or update. It only compares snapshots: `computeChangeSets()` would also run
 * the application's `onCreate` and `onUpdate` hooks and change its entities.
 */
export function changedIn(em: EntityManager): object[] {
  // The persist stack also holds the loaded items of one-to-many collections.
  const created = [...em.getUnitOfWork(false).getPersistStack()].filter(isNew);

  // What a hook persisted during an earlier flush is only in the identity map.
  return [...created, ...entitiesOf(em).filter(entity => isNew(entity) || isChanged(em, entity))];
}

/**
 * The new entities that hooks have added to one-to-many collections during the flush that is ending, each with its
 * collection. MikroORM 6 marks those collections as clean and doesn't persist their items, so `changedIn()` misses them.
 */
export function addedDuringFlush(em: EntityManager, deleted: readonly object[]): Map<object, Collection<object>> {
  const gone = new Set(deleted);
  const added = new Map<object, Collection<object>>();

  for (const collection of entitiesOf(em).flatMap(collectionsOf)) {
    const { kind, cascade } = collection.property;
    const cascades = cascade?.some(type => type === Cascade.PERSIST || type === Cascade.ALL);
    if (kind !== ReferenceKind.ONE_TO_MANY || !cascades || collection.isDirty()) continue;

    for (const item of collection.getItems(false)) {
      if (isNew(item) && !gone.has(item) && !isRemoved(em, item)) added.set(item, collection);
    }
  }

  return added;
}

export function removedIn(em: EntityManager): object[] {
  const unitOfWork = em.getUnitOfWork(false);
  return [...unitOfWork.getRemoveStack(), ...[...unitOfWork.getOrphanRemoveStack()].filter(isStored)];
}

/** Whether the entity was removed or orphaned since the last flush. If it is new, the next flush doesn't insert it. */
export function isRemoved(em: EntityManager, entity: object): boolean {
  const unitOfWork = em.getUnitOfWork(false);
  return unitOfWork.getRemoveStack().has(entity) || unitOfWork.getOrphanRemoveStack().has(entity);
}

/** Whether a flush would write the entity's own row or pivot rows, as opposed to new entities that it leads to. */
export function hasOwnChanges(em: EntityManager, entity: object): boolean {
  if (!isStored(entity)) {
    return isNew(entity);
  }

  const { relations } = helper(entity).__meta;
  const isPivotChanged = (each: EntityProperty) =>
    each.kind === ReferenceKind.MANY_TO_MANY && isRelationChanged(entity, each);
  return changedColumns(em, entity).length > 0 || relations.some(isPivotChanged);
}

export function manyToManyItemsOf(entity: object): object[] {
  const relations = helper(entity).__meta.relations.filter(({ kind }) => kind === ReferenceKind.MANY_TO_MANY);
  return relations.flatMap(relation => targetsOf(entity, relation));
}

export function isChanged(em: EntityManager, entity: object): boolean {
  const { relations, readonly } = helper(entity).__meta;
  if (!isStored(entity)) {
    return false;
  }

  return (
    relations.some(each => isRelationChanged(entity, each)) || (!readonly && changedColumns(em, entity).length > 0)
  );
}

/**
 * A collection with unflushed changes that a load of this many-to-many relation can drop. MikroORM reaches them through
 * the inverse side. Without one, only the collection that it loads is affected.
 */
export function collectionAtRisk(em: EntityManager, loading: EntityProperty): Collection<object> | undefined {
  const inverse = loading.inversedBy || loading.mappedBy;
  const names = inverse ? [loading.name, inverse] : [loading.name];

  const unitOfWork = em.getUnitOfWork(false);
  const pivot = em.getMetadata().find(loading.pivotEntity as never);
  const roots = new Set([loading, ...(pivot?.relations ?? [])].flatMap(({ targetMeta }) => targetMeta?.root ?? []));
  const stores = [...roots].map(root => unitOfWork.getIdentityMap().getStore(root as EntityMetadata<object>));

  // A loop may load one collection of each entity, so this scan copies nothing, and skips other classes.
  for (const entities of [...stores, unitOfWork.getPersistStack()]) {
    for (const name of names) {
      for (const entity of entities.values()) {
        const value = (entity as Values)[name] as Collection<object> | undefined;
        if (!value?.isDirty?.() || value.property.pivotEntity !== loading.pivotEntity) continue;
        if ((inverse || !value.isInitialized()) && isRelationChanged(entity, value.property)) return value;
      }
    }
  }

  return undefined;
}

/** The properties whose values differ from `stored`. */
export function changedColumns(em: EntityManager, entity: object, stored = snapshotOf(entity)!): string[] {
  const current = columnsOf(em, entity);
  return current === null ? Object.keys(stored) : differences(em, entity, stored, current);
}

/** The properties that differ between two snapshots of an entity. */
export function differences(em: EntityManager, entity: object, one: Values, other: Values): string[] {
  const meta = helper(entity).__meta;
  try {
    const names = Object.keys(em.getComparator().diffEntities(meta.class as never, one, other));
    // The snapshot of an unloaded reference may lack its primary key and discriminator.
    return names
      .filter(name => !meta.primaryKeys.includes(name as never) && name !== meta.root.discriminatorColumn)
      .filter(
        name => !isReencoded(em, (meta.properties as Record<string, EntityProperty>)[name], one[name], other[name]),
      );
  } catch {
    // A value that can't be compared, such as `raw()` in a date, is not the one that was loaded.
    return Object.keys(other);
  }
}

/** Whether a custom type whose output is random, as with encryption, has stored one value in these two ways. */
function isReencoded(em: EntityManager, property: EntityProperty | undefined, one: unknown, other: unknown): boolean {
  const type = property?.customType;
  if (type === undefined || one == null || other == null) return false;

  const platform = em.getPlatform();
  const value: unknown = type.convertToJSValue(other, platform);
  const encode = (): unknown => type.convertToDatabaseValue(value, platform);

  return !Utils.equals(encode(), encode()) && isDeepStrictEqual(type.convertToJSValue(one, platform), value);
}

/** The unflushed changes at one moment, to tell later ones from them. */
export class PendingChanges {
  readonly #em: EntityManager;
  readonly #states = new Map<object, { readonly columns: Values; readonly related: readonly object[] } | 'removed'>();

  constructor(em: EntityManager, entities: readonly object[] = changedIn(em)) {
    this.#em = em;
    const changed = new Set(entities);
    for (const entity of changed) {
      const relations = helper(entity).__meta.relations.filter(
        each => isNew(entity) || isRelationChanged(entity, each),
      );
      const related = relations.flatMap(relation => targetsOf(entity, relation));
      related.filter(isNew).forEach(target => changed.add(target));

      const values = columnsOf(em, entity) ?? {};
      const names = differences(em, entity, snapshotOf(entity) ?? {}, values);
      this.#states.set(entity, { columns: Object.fromEntries(names.map(name => [name, values[name]])), related });
    }
    removedIn(em).forEach(entity => this.#states.set(entity, 'removed'));
  }

  get entities(): object[] {
    return [...this.#states.keys()];
  }

  has(entity: object): boolean {
    return this.#states.has(entity);
  }

  /** The entities that were changed, or changed again, after `earlier`. */
  since(earlier: PendingChanges | undefined): object[] {
    return this.entities.filter(entity => this.hasChangedSince(entity, earlier));
  }

  hasChangedSince(entity: object, earlier: PendingChanges | undefined): boolean {
    const [before, now] = [earlier && earlier.#states.get(entity), this.#states.get(entity)];
    if (typeof before !== 'object' || typeof now !== 'object') {
      return before !== now;
    }

    return (
      !isSameList(before.related, now.related) || differences(this.#em, entity, before.columns, now.columns).length > 0
    );
  }
}

/** Detects new related entities and pivot table changes, which don't show up in the owner's columns. */
function isRelationChanged(entity: object, relation: EntityProperty): boolean {
  const value = (entity as Values)[relation.name];
  const collection = Utils.isCollection<object>(value) ? value : null;
  if (relation.persist === false || value == null || collection?.isDirty() === false) {
    return false;
  }

  const targets = targetsOf(entity, relation);
  const stored = collection?.getSnapshot();
  if (collection !== null && stored === undefined) {
    // `removeAll()` or `set()` on a collection that wasn't loaded.
    return true;
  }
  if (stored === undefined || relation.kind !== ReferenceKind.MANY_TO_MANY) {
    return targets.some(isNew);
  }
  if (relation.owner) {
    return !isSameList(stored, targets);
  }

  // Loading the owning side marks this one as dirty too, so it counts only where no owning side shows the change.
  const [before, now] = [new Set(stored), new Set(targets)];
  return [...stored, ...targets].some(item => {
    const owning = (item as Values)[relation.mappedBy] as Collection<object> | undefined;
    return isNew(item) || (before.has(item) !== now.has(item) && isStored(item) && !owning?.isInitialized());
  });
}

/** @returns null if a custom type rejects a value */
export function columnsOf(em: EntityManager, entity: object): Values | null {
  try {
    return em.getComparator().prepareEntity(entity);
  } catch {
    return null;
  }
}

function isSameList(one: readonly object[], other: readonly object[]): boolean {
  return one.length === other.length && one.every((item, index) => item === other[index]);
}
