import {
  ChangeSetType,
  helper,
  Reference,
  Utils,
  type Collection,
  type EntityManager,
  type EntityProperty,
  type UnitOfWork,
} from '@mikro-orm/core';

export type Values = Record<string, unknown>;

export function entitiesOf(em: EntityManager): object[] {
  return em.getUnitOfWork(false).getIdentityMap().values();
}

/** The entities that a flush of `roots` visits, whether or not they are in an identity map. */
export function reachableFrom(roots: Iterable<object>): Set<object> {
  const found = new Set(roots);
  for (const entity of found) {
    for (const relation of helper(entity).__meta.relations) {
      targetsOf(entity, relation).forEach(target => found.add(target));
    }
  }

  return found;
}

export function targetsOf(entity: object, relation: EntityProperty): object[] {
  const values: unknown[] = relation.embedded
    ? Utils.unwrapProperty(entity, helper(entity).__meta, relation as never).map(([value]) => value)
    : [(entity as Values)[relation.name]];
  if (Utils.isCollection<object>(values[0])) {
    return values[0].getItems(false);
  }

  return values.filter(value => Utils.isEntity(value, true)).map(value => Reference.unwrapReference(value as object));
}

export function collectionsOf(entity: object): Array<Collection<object>> {
  return helper(entity)
    .__meta.relations.map(({ name }) => (entity as Values)[name])
    .filter((value): value is Collection<object> => Utils.isCollection(value));
}

/** The column values that were last read or written. New and deleted entities have none. */
export function snapshotOf(entity: object): Readonly<Values> | undefined {
  return helper(entity).__originalEntityData;
}

export function isStored(entity: object): boolean {
  return snapshotOf(entity) !== undefined;
}

/** False for a reference, which holds only a primary key. */
export function isLoaded(entity: object): boolean {
  return helper(entity).isInitialized();
}

/** Whether a flush would insert the entity. */
export function isNew(entity: object): boolean {
  return !isStored(entity) && !helper(entity).__meta.readonly && isLoaded(entity);
}

/** Equal for all instances of one row. */
export function rowKeyOf(entity: object): string {
  const wrapped = helper(entity);
  return [wrapped.__meta.root.tableName, wrapped.getSchema(), wrapped.getSerializedPrimaryKey()].join(' ');
}

export function deletedBy(flushed: UnitOfWork): object[] {
  return flushed
    .getChangeSets()
    .filter(({ type }) => type === ChangeSetType.DELETE || type === ChangeSetType.DELETE_EARLY)
    .map(({ entity }): object => entity);
}
