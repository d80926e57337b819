import { helper, type Collection, type EntityManager } from '@mikro-orm/core';
import { addedDuringFlush, isRemoved } from '../handlers/pending-changes.ts';
import { watchSavepoint } from '../patches/transaction-commands.ts';
import { deletedBy, isNew } from '../transactions/state/entity-graph.ts';
import { recordOf, type DriverTransaction } from '../transactions/state/transaction-record.ts';

/** A new entity that a flush has left unwritten. */
interface LeftOver {
  readonly transaction: DriverTransaction | undefined;
  /** Set if the entity wasn't persisted, but only added to this collection. */
  readonly collection: Collection<object> | undefined;
}

/**
 * Follows the entities that hooks create during a flush. MikroORM 6.6 to 7.2 drop one if it has no primary key yet, or if
 * its nested transaction ends.
 */
export class HookEntities {
  readonly #leftOver = new Map<object, LeftOver>();

  /** Call from `afterFlush`. */
  flushed(em: EntityManager): void {
    const unitOfWork = em.getUnitOfWork(false);
    const transaction = em.getTransactionContext<DriverTransaction>();
    const deleted = new Set(deletedBy(unitOfWork));
    if (this.#leftOver.size > 0) unitOfWork.getChangeSets().forEach(({ entity }) => this.#leftOver.delete(entity));

    const persisted = unitOfWork.getPersistStack();
    const added = addedDuringFlush(em, [...deleted]);
    for (const entity of [...persisted, ...added.keys()]) {
      if (!isNew(entity) || deleted.has(entity) || isRemoved(em, entity)) continue;

      this.#leftOver.set(entity, { transaction, collection: persisted.has(entity) ? undefined : added.get(entity) });
      if (transaction !== undefined) watchSavepoint(transaction);
    }
  }

  rolledBack(root: object): void {
    for (const [entity, { transaction }] of this.#leftOver) {
      if (transaction !== undefined && recordOf(transaction).root.transaction === root) this.#leftOver.delete(entity);
    }
  }

  /** Returns an entity that a flush has dropped since the last call. */
  takeDropped(): object | undefined {
    const unwritten = [...this.#leftOver].find(
      ([entity, { transaction, collection }]) =>
        isNew(entity) &&
        !(transaction && recordOf(transaction).isRolledBack) &&
        (collection?.contains(entity, false) ?? true),
    );
    this.#leftOver.clear();

    return unwritten?.[0];
  }
}

/** Names a collection in a warning. */
export function collectionFields({ owner, property }: Collection<object>): object {
  return { entity: helper(owner).__meta.className, collection: property.name };
}
