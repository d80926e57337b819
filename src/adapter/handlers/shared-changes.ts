import { RequestContext, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { observeSwitches } from '../../core/loops/observe-switches.ts';
import { skipInFlushes } from '../patches/intercept-orm.ts';
import { entitiesOf, reachableFrom, type Values } from '../transactions/state/entity-graph.ts';
import { columnsOf, differences, hasOwnChanges, manyToManyItemsOf } from './pending-changes.ts';

const current = new AsyncVariable<SharedChanges>();

/** Whether the calling code's inner `transactional()` leaves this entity to the outer code. */
export function isLeftToOuter(entity: object): boolean {
  return current.get()?.foreign.has(entity) === true;
}

/**
 * Tells the changes that an inner `transactional()` makes to the outer EntityManager's entities from those of the outer
 * code. Both use the same instances, and the outer code may go on meanwhile.
 */
export class SharedChanges {
  /** The entities with pending changes of the inner call. */
  readonly own = new Set<object>();
  /** The entities with pending changes of other code. */
  readonly foreign = new Set<object>();
  readonly #outer: EntityManager;
  readonly #seen = new Map<object, { readonly columns: Values; readonly items: readonly object[] }>();
  #failure: { readonly error: unknown } | undefined;

  constructor(outer: EntityManager) {
    this.#outer = outer;
  }

  /** Without entities, the outer EntityManager has nothing to share, and the call costs nothing extra. */
  during<T>(inner: () => Promise<T>): Promise<T> {
    const request = RequestContext.currentRequestContext();
    const isRelated = () => RequestContext.currentRequestContext() === request;

    return this.#roots().length === 0
      ? inner()
      : observeSwitches(() => current.run(this, inner), isRelated, this.#switched.bind(this));
  }

  /**
   * Keeps entities out of the flushes of the inner call's fork, and of its savepoints.
   *
   * @param beforeFlush gets the unit of work while its persist stack has only the entities that were persisted by name
   */
  filter(fork: EntityManager, isSkipped: (entity: object) => boolean, beforeFlush?: (of: UnitOfWork) => void): void {
    const filtered = new WeakSet<UnitOfWork>();

    fork.getEventManager().registerSubscriber({
      beforeFlush: ({ uow }) => {
        if (this.#failure !== undefined) throw this.#failure.error;

        this.#attributeTo(this.own);
        beforeFlush?.(uow);
        if (!filtered.has(uow)) skipInFlushes(uow, isSkipped);
        filtered.add(uow);
      },
    });
  }

  /** An error in a promise hook would end the process. */
  #switched(wasInner: boolean): void {
    try {
      this.#attributeTo(wasInner ? this.own : this.foreign);
    } catch (error) {
      this.#failure ??= { error };
    }
  }

  #attributeTo(changed: Set<object>): void {
    const em = this.#outer;
    for (const entity of reachableFrom(this.#roots())) {
      if (!hasOwnChanges(em, entity)) {
        if (this.#seen.delete(entity)) [this.own, this.foreign].forEach(each => each.delete(entity));
        continue;
      }

      const [before, columns, items] = [this.#seen.get(entity), columnsOf(em, entity) ?? {}, manyToManyItemsOf(entity)];
      const isSame =
        before?.items.length === items.length &&
        before.items.every((item, at) => item === items[at]) &&
        differences(em, entity, before.columns, columns).length === 0;
      if (!isSame) changed.add(entity);
      this.#seen.set(entity, { columns, items });
    }
  }

  #roots(): object[] {
    return [...entitiesOf(this.#outer), ...this.#outer.getUnitOfWork(false).getPersistStack()];
  }
}
