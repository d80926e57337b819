import type { EntityManager } from '@mikro-orm/core';
import { permanentRefusal, type PermanentError } from '../../core/basics/handler-errors.ts';
import { takeOverRemovals } from '../handlers/inherited-removals.ts';
import { persistedDetached } from '../steps/hidden-changes.ts';
import { isNew } from '../transactions/state/entity-graph.ts';

export function openTransactionRefusal(): PermanentError {
  return permanentRefusal(
    'The handler returned with an open transaction, which was rolled back. Call `await em.commit()`, or use ' +
      '`job.transactional()` instead of `em.begin()`.',
  );
}

/**
 * Makes `job.transactional()` write all pending changes of `job.em`. By itself, a transaction inherits no removals, and
 * in MikroORM 6 no new entities without a key.
 */
export function takingOverChanges<Em extends EntityManager, T>(em: Em, work: (em: Em) => Promise<T>): typeof work {
  const parent = em.getContext(false);

  return transaction => {
    const unitOfWork = parent.getUnitOfWork(false);
    if (unitOfWork.getPersistStack().size > 0) {
      transaction.persist([...[...unitOfWork.getPersistStack()].filter(isNew), ...persistedDetached(parent)]);
    }
    if (unitOfWork.getRemoveStack().size > 0) takeOverRemovals(parent, transaction);

    return work(transaction);
  };
}
