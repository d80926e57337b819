import {
  helper,
  RawQueryFragment,
  Utils,
  type ChangeSet,
  type EntityManager,
  type EntityProperty,
  type FlushEventArgs,
} from '@mikro-orm/core';

type Values = Record<string, unknown>;

/**
 * Replaces the `raw()` fragments that a flush has written with their results. MikroORM leaves some in embeddables and
 * versioned entities, where the next flush would apply them again, or throw when it compares them.
 */
export async function reloadRawValues({ em, uow }: FlushEventArgs): Promise<void> {
  for (const changeSet of uow.getChangeSets()) {
    const properties = changeSet.meta.props.filter(property => holdsWrittenFragment(changeSet.entity, property));
    if (properties.length > 0) await reload(em, changeSet, properties);
  }
}

/** A value that differs from the snapshot was assigned by a hook, and is still to be written. */
function holdsWrittenFragment(entity: object, property: EntityProperty): boolean {
  const written = (helper(entity).__originalEntityData as Values | undefined)?.[property.name];

  return written instanceof RawQueryFragment && Utils.equals(written, valueOf(entity, property));
}

/** Reads through the driver, because `em.refresh()` would run load hooks and discard the changes of other hooks. */
async function reload(em: EntityManager, changeSet: ChangeSet<object>, properties: EntityProperty[]): Promise<void> {
  const { entity, meta } = changeSet;
  const where = changeSet.getPrimaryKey(true);
  const row: Values | null = await em.getDriver().findOne<object>(meta.class as never, where as never, {
    fields: properties.map(({ name }) => name) as never,
    schema: helper(entity).getSchema(),
    ctx: em.getTransactionContext<unknown>(),
    connectionType: 'write',
  });
  if (row === null) {
    return;
  }

  for (const property of properties) {
    const { name, customType } = property;
    const stored = row[name];
    const value: unknown =
      customType && stored !== null ? customType.convertToJSValue(stored, em.getPlatform()) : stored;
    holderOf(entity, property)![keyOf(property)] = value;
    (helper(entity).__originalEntityData as Values)[name] = (em.getComparator().prepareEntity(entity) as Values)[name];
  }
}

function valueOf(entity: object, property: EntityProperty): unknown {
  return holderOf(entity, property)?.[keyOf(property)];
}

function holderOf(entity: object, { embedded }: EntityProperty): Values | undefined {
  const parent = helper(entity).__meta.props.find(({ name }) => name === embedded?.[0]);

  return (parent ? valueOf(entity, parent) : entity) as Values | undefined;
}

function keyOf({ name, embedded }: EntityProperty): string {
  return embedded?.[1] ?? name;
}
