import { helper, type EntityManager } from '@mikro-orm/core';
import { hasUnflushed } from './has-unflushed.ts';

/**
 * Keeps a later flush of `em` from writing the changes of a step that was rolled back, which its retry would repeat.
 * The entities stay managed if possible, so that further changes to them are written.
 */
export function discardUnflushed(em: EntityManager): void {
  const unitOfWork = em.getUnitOfWork(false);
  try {
    for (const entity of unitOfWork.getIdentityMap().values()) {
      const state = helper(entity);
      state.__originalEntityData &&= em.getComparator().prepareEntity(entity);
    }
  } catch {
    // A custom type has rejected a value, which `hasUnflushed` reports as a change.
  }

  // New and removed entities, and changed collections, are not part of a snapshot.
  if (hasUnflushed(em)) {
    unitOfWork.clear();
  }
}
