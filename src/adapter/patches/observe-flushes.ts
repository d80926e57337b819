import type { EntityManager } from '@mikro-orm/core';

export interface FlushObserver {
  /** Runs one flush. It is called synchronously by `em.flush()`, unless another flush is running. */
  around(flush: () => Promise<void>): Promise<void>;
  /** The running flush has determined what it writes. */
  computed(): void;
  /** The last flush has ended. MikroORM now empties its persist stack, and starts none of the queued flushes. */
  idle(): void;
  /** `em.clear()` has dropped the pending changes. */
  cleared(): void;
}

interface FlushMethods {
  doCommit: () => Promise<void>;
  computeChangeSets: () => void;
  postCommitCleanup: () => void;
  clear: () => void;
}

/**
 * Reports the flushes of one EntityManager: a handler's, or any from its first `stageAndFlush()` on.
 *
 * Upstream: MikroORM 6.6 to 7.2 never settle a flush that is queued behind a failing one, and emit no event for a flush
 * that fails outside a transaction of its own. Their events also don't tell which flush writes a change, because other
 * code can run between an event and the computation of the change sets.
 *
 * @returns false if this version of MikroORM lacks one of the methods
 */
export function observeFlushes(em: EntityManager, observer: FlushObserver): boolean {
  if (missingFlushMethods(em).length > 0) {
    return false;
  }

  const unitOfWork = em.getUnitOfWork(false) as unknown as FlushMethods;
  const { doCommit, computeChangeSets, postCommitCleanup, clear } = unitOfWork;
  let isClearing = false;
  // Not assigned one by one, for the reason that `shortLived` gives.
  Object.assign(unitOfWork, {
    doCommit: (...args) => observer.around(() => doCommit.apply(unitOfWork, args)),
    computeChangeSets(...args) {
      computeChangeSets.apply(unitOfWork, args);
      observer.computed();
    },
    postCommitCleanup(...args) {
      if (!isClearing) observer.idle();
      postCommitCleanup.apply(unitOfWork, args);
    },
    clear(...args) {
      isClearing = true;
      clear.apply(unitOfWork, args);
      isClearing = false;
      observer.cleared();
    },
  } satisfies FlushMethods);

  return true;
}

/** The methods that `observeFlushes()` wraps and this MikroORM lacks. `doCommit` and `postCommitCleanup` are private. */
export function missingFlushMethods(em: EntityManager): string[] {
  const unitOfWork = em.getUnitOfWork(false) as unknown as Partial<FlushMethods>;
  const names = ['doCommit', 'computeChangeSets', 'postCommitCleanup', 'clear'] as const;

  return names.filter(name => typeof unitOfWork[name] !== 'function');
}
