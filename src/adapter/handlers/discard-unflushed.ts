import { helper, type EntityManager } from '@mikro-orm/core';
import { hasUnflushed } from './has-unflushed.ts';

/**
 * If the transaction fails, keeps a later flush of `em` from writing its changes, which a retry would then repeat.
 * A transaction shares the entities of `em`, and MikroORM leaves them changed after a rollback.
 */
export function discardingOnError<T>(em: EntityManager, transaction: Promise<T>): Promise<T> {
  return transaction.catch((error: unknown) => {
    discardUnflushed(em);
    throw error;
  });
}

/** The entities stay managed if possible, so that further changes to them are written. */
function discardUnflushed(em: EntityManager): void {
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
