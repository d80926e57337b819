import { helper, ReferenceKind, type Collection, type EntityManager } from '@mikro-orm/core';
import { slicesOf } from '../../../core/basics/slices.ts';
import { isStored, rowKeyOf, snapshotOf, type Values } from '../../transactions/entity-graph.ts';
import { changedIn, differences, removedIn } from '../../handlers/pending-changes.ts';

const rowsPerQuery = 500;

/**
 * Reads managed entities and their loaded collections again, with one query per class or relation. Unflushed changes stay.
 *
 * @returns the entities whose row is gone
 */
export async function reloadEntities(
  em: EntityManager,
  entities: readonly object[],
  collections: ReadonlyArray<Collection<object>>,
): Promise<Set<object>> {
  if (entities.length + collections.length === 0) {
    return new Set();
  }

  const pending = new Set([...changedIn(em), ...removedIn(em)]);
  const missing = new Set(entities.filter(entity => !pending.has(entity)));
  const restores = [...missing].map(entity => keepObjects(em, entity));
  // Reloading a collection also overwrites its items.
  for (const group of groupsOf(pending.size === 0 ? collections.filter(each => !each.isPartial()) : [], relationOf)) {
    await reloadItems(em, group);
    group
      .flatMap(collection => collection.getItems(false))
      .filter(item => lazyColumnsOf(item).length === 0)
      .forEach(item => missing.delete(item));
  }
  for (const group of groupsOf([...missing], classOf)) {
    (await reloadRows(em, group)).forEach(entity => missing.delete(entity));
  }
  restores.forEach(restore => restore());

  // MikroORM takes a one-to-one relation that another writer has changed for a change of the application.
  const orphans = em.getUnitOfWork(false).getOrphanRemoveStack();
  [...orphans].filter(entity => !pending.has(entity)).forEach(entity => orphans.delete(entity));

  return missing;
}

/**
 * Selects the collections that hold what a plain `populate` finds. The others were loaded with conditions or filters,
 * which MikroORM doesn't keep, so reloading them would change which rows they stand for.
 */
export async function wholeCollections(
  em: EntityManager,
  collections: ReadonlyArray<Collection<object>>,
): Promise<Array<Collection<object>>> {
  const whole: Array<Collection<object>> = [];
  const keysOf = (collection: Collection<object> | undefined) =>
    collection?.getItems(false).map(rowKeyOf).sort().join();

  for (const group of groupsOf(
    collections.filter(({ owner }) => isStored(owner)),
    relationOf,
  )) {
    const { name } = group[0]!.property;
    const fork = em.fork({ keepTransactionContext: true });
    const owners = await reloadRows(
      fork,
      group.map(({ owner }) => owner),
    );
    // This fails if a filter lacks its arguments, in which case the step has disabled it.
    const populated = await fork.populate(owners, [name] as never).then(
      () => owners,
      () => [],
    );
    const stored = new Map(populated.map(owner => [rowKeyOf(owner), (owner as Values)[name] as Collection<object>]));
    whole.push(...group.filter(collection => keysOf(collection) === keysOf(stored.get(rowKeyOf(collection.owner)))));
  }

  return whole;
}

/**
 * A refresh replaces JSON values, arrays and dates, which the handler may hold and change later.
 *
 * @returns a function that puts back those whose column has not changed
 */
function keepObjects(em: EntityManager, entity: object): () => void {
  const values = entity as Values;
  const before = { ...snapshotOf(entity) };
  const objects = helper(entity)
    .__meta.props.filter(({ kind, object }) => kind === ReferenceKind.SCALAR || object)
    .filter(({ name, primary }) => !primary && before[name] != null && typeof values[name] === 'object')
    .map(({ name }) => [name, values[name]] as const);

  return () => {
    for (const [name, value] of objects) {
      const after = snapshotOf(entity) ?? {};
      if (after[name] != null && !differences(em, entity, before, after).includes(name)) {
        Reflect.set(entity, name, value);
      }
    }
  };
}

/** The lazy properties that are loaded. A refresh skips them unless they are populated. */
function lazyColumnsOf(entity: object): string[] {
  return helper(entity)
    .__meta.props.filter(({ name, lazy, kind, embedded }) => {
      return lazy && kind === ReferenceKind.SCALAR && !embedded && snapshotOf(entity)?.[name] !== undefined;
    })
    .map(({ name }) => name);
}

function reloadRows(em: EntityManager, entities: readonly object[]): Promise<object[]> {
  const first = helper(entities[0]!);
  const keys = entities.map(entity =>
    first.__meta.compositePK ? helper(entity).getPrimaryKeys() : helper(entity).getPrimaryKey(),
  );
  const options = { refresh: true, filters: false, cache: false, flushMode: 'commit', schema: first.getSchema() };
  const populate = [...new Set(entities.flatMap(lazyColumnsOf))];

  return em.find(first.__meta.class as never, keys as never, { ...options, populate } as never);
}

/** Keeps the order of the remaining items, which may have come from an `orderBy` option. */
async function reloadItems(em: EntityManager, collections: ReadonlyArray<Collection<object>>): Promise<void> {
  const former = collections.map(collection => collection.getItems(false));
  const owners = collections.map(({ owner }) => owner);
  await em.populate(owners, [collections[0]!.property.name] as never, { refresh: true });

  for (const [index, collection] of collections.entries()) {
    const current = new Set(collection.getItems(false));
    collection.hydrate([...new Set([...former[index]!.filter(item => current.has(item)), ...current])]);
  }
}

function relationOf({ owner, property }: Collection<object>): string {
  return `${classOf(owner)} ${property.name}`;
}

export function classOf(entity: object): string {
  return `${helper(entity).__meta.className} ${helper(entity).getSchema()}`;
}

/** Splits `items` into the groups that one query can read. */
export function groupsOf<T>(items: readonly T[], keyOf: (item: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (!groups.get(key)?.push(item)) groups.set(key, [item]);
  }

  return [...groups.values()].flatMap(group => slicesOf(group, rowsPerQuery));
}
