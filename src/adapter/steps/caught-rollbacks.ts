import { helper, Utils, type EntityManager } from '@mikro-orm/core';
import { PendingChanges } from '../handlers/pending-changes.ts';
import { entitiesOf, isStored, snapshotOf, type Values } from '../transactions/state/entity-graph.ts';

/**
 * Follows the flushes and transactions of a plain step that roll back. MikroORM leaves their changes in the entities, so
 * if the step catches the error, the commit with which it ends would write them after all.
 */
export class CaughtRollbacks {
  readonly #em: EntityManager;
  readonly #atStart = new WeakMap<EntityManager, PendingChanges>();
  /** With whether each had changes from before the transaction, which the step still expects to be written. */
  readonly #affected = new Map<object, boolean>();
  readonly #snapshots = new WeakMap<object, Values>();
  #atRollback: PendingChanges | undefined;

  /** @param em the step's */
  constructor(em: EntityManager) {
    this.#em = em;
  }

  /** A flush of the step's own EntityManager includes all its changes, so none counts as an earlier one. */
  started(transaction: EntityManager): void {
    if (transaction !== this.#em) this.#atStart.set(transaction, new PendingChanges(this.#em));
  }

  rolledBack(transaction: EntityManager): void {
    const [before, now] = [this.#atStart.get(transaction), new PendingChanges(this.#em)];
    const [earlier, pending] = [new Set(before?.entities), new Set(now.entities)];
    // MikroORM marks an entity as written with its statement, and a rollback doesn't undo that.
    const lost = entitiesOf(transaction).filter(entity => earlier.has(entity) && !pending.has(entity));

    for (const entity of [...now.since(before), ...lost]) {
      if (!this.#affected.has(entity)) this.#affected.set(entity, earlier.has(entity));
      if (isStored(entity)) this.#snapshots.set(entity, rowOf(entity));
      this.#atRollback = now;
    }
  }

  /** A step that flushes after a rollback has decided itself what to write. */
  flushed(): void {
    this.#affected.clear();
  }

  /** Returns an entity that a rollback has left different from its row, and whether the step has other changes too. */
  leftOver(): { readonly entity: object; readonly isMixed: boolean } | undefined {
    if (this.#affected.size === 0) {
      return undefined;
    }

    const now = new PendingChanges(this.#em);
    const pending = new Set(now.entities);
    const held = new Set([...entitiesOf(this.#em), ...this.#em.getUnitOfWork(false).getPersistStack()]);
    const remaining = [...this.#affected].filter(([entity, wasPending]) => {
      return pending.has(entity) || (wasPending && held.has(entity));
    });
    const isMixed =
      remaining.length !== pending.size ||
      remaining.some(([entity, wasPending]) => wasPending || this.#isReloaded(entity)) ||
      now.since(this.#atRollback).length > 0;

    return remaining[0] && { entity: remaining[0][0], isMixed };
  }

  /** After a refresh, a change that equals the rolled-back one is the step's second try. */
  #isReloaded(entity: object): boolean {
    const before = this.#snapshots.get(entity);
    return before !== undefined && !Utils.equals(before, rowOf(entity));
  }
}

/** A copy of the values that were last read or written. A snapshot lacks the version. */
function rowOf(entity: object): Values {
  const { versionProperty } = helper(entity).__meta;
  return { ...snapshotOf(entity), [versionProperty]: (entity as Values)[versionProperty] };
}
