import {
  helper,
  RawQueryFragment,
  ScalarReference,
  Utils,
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
  const stale = uow.getChangeSets().flatMap(({ entity, meta }) => {
    const properties = meta.props.filter(property => holdsWrittenFragment(entity, property));

    return properties.length > 0 ? [{ entity, properties }] : [];
  });
  for (const { entity, properties } of stale) await reload(em, entity, properties);

  // Snapshots come last: entities may share an embeddable, and the next flush would copy one's result to the others.
  for (const { entity, properties } of stale) {
    const current = em.getComparator().prepareEntity(entity) as Values;
    for (const { name } of properties) (helper(entity).__originalEntityData as Values)[name] = current[name];
  }
}

/** A value that differs from the snapshot was assigned by a hook, and is still to be written. */
function holdsWrittenFragment(entity: object, property: EntityProperty): boolean {
  const written = (helper(entity).__originalEntityData as Values | undefined)?.[property.name];

  return written instanceof RawQueryFragment && Utils.equals(written, valueOf(entity, property));
}

/** Reads through the driver, because `em.refresh()` would run load hooks and discard the changes of other hooks. */
async function reload(em: EntityManager, entity: object, properties: EntityProperty[]): Promise<void> {
  const meta = helper(entity).__meta;
  const current = em.getComparator().prepareEntity(entity) as Values;
  const where = Object.fromEntries(meta.primaryKeys.map(key => [key, current[key]]));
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
    const holder = holderOf(entity, property)!;
    const held = holder[keyOf(property)];
    if (held instanceof ScalarReference) held.set(value);
    else holder[keyOf(property)] = value;
  }
}

function valueOf(entity: object, property: EntityProperty): unknown {
  const held = holderOf(entity, property)?.[keyOf(property)];

  return held instanceof ScalarReference ? held.unwrap() : held;
}

function holderOf(entity: object, { embedded }: EntityProperty): Values | undefined {
  const parent = helper(entity).__meta.props.find(({ name }) => name === embedded?.[0]);

  return (parent ? valueOf(entity, parent) : entity) as Values | undefined;
}

function keyOf({ name, embedded }: EntityProperty): string {
  return embedded?.[1] ?? name;
}
