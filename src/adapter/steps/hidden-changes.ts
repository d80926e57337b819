import { helper, Utils, type EntityManager } from '@mikro-orm/core';
import { columnsOf, isChanged } from '../handlers/pending-changes.ts';
import { entitiesOf, isNew, isStored, reachableFrom, snapshotOf } from '../transactions/state/entity-graph.ts';

/** Whether a flush would write a change that `hasUnflushed()` doesn't look for. */
export function hasHiddenChanges(em: EntityManager): boolean {
  return (
    [...reachableFrom(persistedDetached(em))].some(entity => isNew(entity) || isChanged(em, entity)) ||
    entitiesOf(em).some(entity => hasNewKey(em, entity))
  );
}

/** The stored entities outside the identity map that `persist()` has scheduled, as after `em.clear()`. */
export function persistedDetached(em: EntityManager): object[] {
  const persisted = [...em.getUnitOfWork(false).getPersistStack()].filter(isStored);
  const managed = new Set(persisted.length === 0 ? [] : entitiesOf(em));

  return persisted.filter(entity => !managed.has(entity));
}

function hasNewKey(em: EntityManager, entity: object): boolean {
  const stored = snapshotOf(entity);

  return helper(entity).__meta.primaryKeys.some(name => {
    const key = stored?.[name];
    // Only relations and custom types need the costlier comparison of database values.
    return key !== undefined && key !== entity[name] && !Utils.equals(key, columnsOf(em, entity)?.[name]);
  });
}
