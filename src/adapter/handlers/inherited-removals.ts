import {
  helper,
  RequestContext,
  TransactionContext,
  type EntityManager,
  type EventSubscriber,
  type FlushEventArgs,
} from '@mikro-orm/core';
import { unschedule } from '../patches/entity-state.ts';
import { entitiesOf, isStored } from '../transactions/state/entity-graph.ts';
import { intendedRemovals } from './change-watch.ts';
import { isInHandlerOf } from './lazy-forks.ts';
import { isRemoved, removedIn } from './pending-changes.ts';

const removalsOf = new WeakMap<EntityManager, InheritedRemovals>();

/**
 * Finds out which pending removals of `parent` its transaction writes. MikroORM tells the parent only of a `delete`, so
 * a removal that a subscriber turns into an update (a soft delete) would stay pending, and be written again.
 */
export function followRemovals(parent: EntityManager, transaction: EntityManager): void {
  const pending = removedIn(parent).filter(isStored);
  if (pending.length > 0) {
    const removals = new InheritedRemovals(parent, transaction, pending);
    removalsOf.set(transaction, removals);
    transaction.getEventManager().registerSubscriber(removals);
  }
}

/** Makes a transaction write the `remove()` calls of its parent. By itself, it inherits only the orphans. */
export function takeOverRemovals(parent: EntityManager, transaction: EntityManager): void {
  transaction.remove(intendedRemovals(parent));
  followRemovals(parent, transaction);
}

/** Call when any outermost transaction begins. It acts only on a handler's own `em.transactional()`. */
export function followHandlerOrphans(em: EntityManager): void {
  const hasOrphans = em.getUnitOfWork(false).getOrphanRemoveStack().size > 0;
  if (hasOrphans && TransactionContext.getEntityManager(em.name) === em && isInHandlerOf(em)) {
    followRemovals(RequestContext.getEntityManager(em.name)!, em);
  }
}

/** Call only after the commit, because a removal that was rolled back is still to be written. */
export function removalsCommitted(transaction: EntityManager): void {
  removalsOf.get(transaction)?.committed();
  removalsOf.delete(transaction);
}

class InheritedRemovals implements EventSubscriber {
  readonly #parent: EntityManager;
  readonly #transaction: EntityManager;
  readonly #pending: readonly object[];
  readonly #written = new Set<object>();
  /** The removals that the transaction began with, until its first flush. */
  readonly #inherited: object[];
  readonly #storeAtStart: object;

  constructor(parent: EntityManager, transaction: EntityManager, pending: readonly object[]) {
    this.#parent = parent;
    this.#transaction = transaction;
    this.#pending = pending;
    this.#inherited = pending.filter(entity => isRemoved(transaction, entity));
    this.#storeAtStart = this.#store();
  }

  afterFlush({ em }: FlushEventArgs): void {
    if (em !== this.#transaction) {
      return;
    }

    // A `beforeFlush` subscriber cancels the removal that it replaces. `em.clear()` does too, but also drops the entity.
    const managed = new Set(this.#inherited.length > 0 ? entitiesOf(em) : []);
    const isCleared = (entity: object) =>
      this.#store() !== this.#storeAtStart && !managed.has(entity) && isStored(entity);
    const replaced = this.#inherited.splice(0).filter(entity => !isCleared(entity));
    for (const entity of [...replaced, ...this.#pending.filter(each => isRemoved(em, each))]) this.#written.add(entity);
  }

  committed(): void {
    unschedule(this.#parent, [...this.#written]);
  }

  /** `em.clear()` replaces the identity map's stores. A missing entity proves nothing, because an earlier step's was never there. */
  #store(): object {
    return this.#transaction.getUnitOfWork(false).getIdentityMap().getStore(helper(this.#pending[0]!).__meta.root);
  }
}
