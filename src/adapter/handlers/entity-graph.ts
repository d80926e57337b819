import { helper, Reference, Utils, type Collection } from '@mikro-orm/core';

/** What a transaction loads into a relation is not in the owner's identity map, but a flush cascades to it. */
export function reachableFrom(roots: readonly object[]): object[] {
  const found = new Set(roots);
  for (const entity of found) {
    relationsOf(entity).forEach(({ value }) => targetsOf(value).forEach(target => found.add(target)));
  }

  return [...found];
}

/** Removes `targets` from the entity's relations, without propagation or orphan removal. */
export function clearReferences(entity: object, targets: ReadonlySet<object>): void {
  for (const { name, value } of relationsOf(entity)) {
    for (const target of targetsOf(value).filter(each => targets.has(each))) {
      if (Utils.isCollection<object>(value)) value.removeWithoutPropagation(target);
      else delete helper(entity).__data[name];
    }
  }
}

export function collectionsOf(entity: object): Array<Collection<object>> {
  return relationsOf(entity).flatMap(({ value }) => (Utils.isCollection<object>(value) ? [value] : []));
}

export function relationsOf(entity: object): Array<{ entity: object; name: string; value: unknown }> {
  return helper(entity).__meta.relations.map(({ name }) => ({
    entity,
    name,
    value: (entity as Record<string, unknown>)[name],
  }));
}

export function targetsOf(value: unknown): object[] {
  if (Utils.isCollection<object>(value)) {
    return value.getItems(false);
  }

  return Utils.isEntity(value, true) ? [Reference.unwrapReference(value as object)] : [];
}
