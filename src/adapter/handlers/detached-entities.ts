import { helper, type EntityManager } from '@mikro-orm/core';
import { StepError } from '../../core/job/steps/step-error.ts';
import { copyScalars } from '../patches/entity-state.ts';
import { isLoaded, isStored, rowKeyOf, snapshotOf } from '../transactions/entity-graph.ts';
import { changedColumns, differences, isChanged } from './pending-changes.ts';

/** The entities that one step or page has loaded or created. */
export interface Batch {
  readonly step: string;
  readonly isPage: boolean;
  readonly entities: readonly object[];
}

/** How many entities of a loop's latest rounds each further round checks. Checking all would make loops quadratic. */
const recentEntities = 500;

/** A page counts as at least this many entities, so that few pages of large rows stay in memory. */
const minPageWeight = 32;

/**
 * Watches the entities that have left the identity map with their step, because the handler may still hold and change
 * them. Those of a loop's earlier rounds are held weakly, and checked only by `recall()`.
 */
export class DetachedEntities {
  readonly #em: EntityManager;
  /** Each entity keeps its batch alive, so a batch is collected once the handler holds none of its entities. */
  readonly #batches = new WeakMap<object, Batch>();
  /** By row: the first and the last watched instance. */
  readonly #copies = new Map<string, { first: object; last: object }>();
  readonly #pinned: Batch[] = [];
  #recent: Batch[] = [];
  #older: Array<WeakRef<Batch>> = [];
  /** Whether the handler has changed a step's entity after that step. All of them are watched from then on. */
  #isCaching = false;

  constructor(em: EntityManager) {
    this.#em = em;
  }

  get watched(): object[] {
    return [...this.#pinned, ...this.#recent].flatMap(({ entities }) => entities);
  }

  batchOf(entity: object): Batch | undefined {
    return this.#batches.get(entity);
  }

  /** @param isPinned whether it is watched until the attempt ends */
  add(batch: Batch, isPinned: boolean): void {
    if (batch.entities.length > 0) {
      (isPinned ? this.#pinned : this.#recent).push(batch);
    }
    for (const entity of batch.entities) {
      this.#batches.set(entity, batch);
      if (isLoaded(entity)) this.#addCopy(entity);
    }
    this.#trim();
  }

  /** The watched entities that have unflushed changes. */
  changed(): object[] {
    const changed = this.#changedIn([...this.#pinned, ...this.#recent]);
    if (this.#isCaching || changed.every(entity => this.batchOf(entity)!.isPage)) {
      return changed;
    }

    this.#isCaching = true;
    return [...this.recall(), ...changed];
  }

  /** Watches the older batches again, until the next `add()`. @returns their changed entities */
  recall(): object[] {
    const alive = this.#older.flatMap(batch => batch.deref() ?? []);
    this.#older = [];
    this.#recent = [...alive, ...this.#recent];

    return this.#changedIn(alive);
  }

  /**
   * Call before the changes of detached entities are flushed by `em`.
   *
   * @param loaded the identity map of `em`
   * @throws StepError if one would overwrite a value that the attempt has since read or written through another instance
   */
  refuseOutdated(changed: readonly object[], loaded: readonly object[]): void {
    const current = new Map(loaded.filter(isLoaded).map(entity => [rowKeyOf(entity), entity]));
    for (const entity of changed.filter(isLoaded)) {
      const copies = this.#copies.get(rowKeyOf(entity));
      const newer = current.get(rowKeyOf(entity)) ?? copies?.last ?? entity;
      const outdated = newer === entity ? [] : changedColumns(this.#em, newer, snapshotOf(entity));
      const column = changedColumns(this.#em, entity).find(name => {
        return outdated.includes(name) && snapshotOf(newer)?.[name] !== undefined;
      });
      if (column !== undefined) throw outdatedError(this.batchOf(entity)!.step, entity, column);
      if (copies !== undefined) copies.last = entity;
    }
  }

  /** Updates the first instance of the row, which is the one that a handler keeps in a variable. */
  #addCopy(entity: object): void {
    const key = rowKeyOf(entity);
    const first = this.#copies.get(key)?.first ?? entity;
    this.#copies.set(key, { first, last: entity });
    if (
      first === entity ||
      this.batchOf(first)!.isPage ||
      !isStored(first) ||
      !isStored(entity) ||
      isChanged(this.#em, first)
    ) {
      return;
    }

    const newer = snapshotOf(entity)!;
    const names = differences(this.#em, first, snapshotOf(first)!, newer).filter(name => newer[name] !== undefined);
    if (names.length > 0) copyScalars(this.#em, entity, first, names);
  }

  #trim(): void {
    let weight = 0;
    const kept: Batch[] = [];
    for (const batch of this.#recent.toReversed()) {
      if (weight < recentEntities || (this.#isCaching && !batch.isPage)) kept.push(batch);
      else this.#release(batch);
      weight += Math.max(batch.entities.length, batch.isPage ? minPageWeight : 0);
    }
    this.#recent = kept.reverse();
  }

  #release(batch: Batch): void {
    // An iteration can have millions of pages.
    if (this.#older.push(new WeakRef(batch)) % 4096 === 0) {
      this.#older = this.#older.filter(each => each.deref() !== undefined);
    }
    for (const entity of batch.entities) {
      const key = rowKeyOf(entity);
      if (this.#copies.get(key)?.last === entity) this.#copies.delete(key);
    }
  }

  #changedIn(batches: readonly Batch[]): object[] {
    return batches.flatMap(({ entities }) => entities.filter(entity => isChanged(this.#em, entity)));
  }
}

function outdatedError(step: string, entity: object, column: string): StepError {
  return new StepError(
    step,
    `\`${helper(entity).__meta.className}.${column}\` was changed in an entity that the step "${step}" loaded, but a later ` +
      'query loaded that row with another value. Load entities in the step that changes them, and pass ids between steps.',
  );
}
