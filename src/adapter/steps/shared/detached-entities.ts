import { ChangeSetType, helper, ReferenceKind, Utils, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { listedName, StepError } from '../../../core/job/steps.ts';
import { copyColumns, forgetItems } from '../../patches/entity-state.ts';
import {
  collectionsOf,
  deletedBy,
  isLoaded,
  isStored,
  rowKeyOf,
  snapshotOf,
  targetsOf,
  type Values,
} from '../../transactions/entity-graph.ts';
import { changedColumns, differences, isChanged } from '../../handlers/pending-changes.ts';

/** The entities that one step or page has loaded or created. */
interface Batch {
  readonly step: string;
  readonly isPage: boolean;
  readonly entities: readonly object[];
}

/** How many entities of a loop's latest rounds each further round checks. Checking all would make loops quadratic. */
const recentEntities = 500;

/** How many instances of one row are kept current. A loop may load the same row in every round. */
const maxCopies = 8;

/** A page counts as at least this many entities, so that few pages of large rows stay in memory. */
const minPageWeight = 64;

/**
 * Watches the entities that have left the identity map with their step, because the handler may still hold and change
 * them. Those of a loop's earlier rounds are held weakly, and checked only by `recall()`.
 */
export class DetachedEntities {
  readonly #em: EntityManager;
  /** Each entity keeps its batch alive, so a batch is collected once the handler holds none of its entities. */
  readonly #batches = new WeakMap<object, Batch>();
  /** By row: its first and its latest instances, oldest first. */
  readonly #copies = new Map<string, object[]>();
  /** The version of each entity before its latest flush. Snapshots don't include it. */
  readonly #versions = new WeakMap<object, unknown>();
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
    this.#follow(batch.entities.filter(isLoaded));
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
      const newer = current.get(rowKeyOf(entity)) ?? copies?.at(-1) ?? entity;
      const outdated = newer === entity ? [] : changedColumns(this.#em, newer, snapshotOf(entity));
      const column = changedColumns(this.#em, entity).find(name => {
        return outdated.includes(name) && snapshotOf(newer)?.[name] !== undefined;
      });
      if (column !== undefined) throw outdatedError(this.batchOf(entity)!.step, entity, column);
    }
  }

  /** Call after a query has loaded an entity. `em.populate()` loads a detached one's lazy properties into a new instance. */
  loaded(entity: object): void {
    this.#follow([entity]);
  }

  /** The step that loaded another instance of this row, if that instance has unflushed changes. */
  stepWithChangesTo(entity: object): string | undefined {
    const copies = this.#copies.size === 0 ? [] : this.#copiesOf(entity);
    const changed = copies.find(copy => isChanged(this.#em, copy));

    return changed && this.batchOf(changed)!.step;
  }

  /** Call when a flush has computed its changes. */
  flushing(unitOfWork: UnitOfWork): void {
    for (const { entity, meta } of unitOfWork.getChangeSets()) {
      if (meta.versionProperty) this.#versions.set(entity as object, (entity as Values)[meta.versionProperty]);
    }
  }

  /** Keeps the detached instances current after a flush, because the handler may still read them. */
  flushed(unitOfWork: UnitOfWork): void {
    for (const { entity, type } of unitOfWork.getChangeSets()) {
      if (type === ChangeSetType.CREATE) this.#followInsert(entity as object);
      else this.#follow([entity as object]);
      this.#followVersion(entity as Values);
    }
    this.#followDeletions(deletedBy(unitOfWork));
    this.#forgetManagedInstances(unitOfWork);
  }

  /** The handler's own update must not fail the optimistic lock of a copy, but that of another writer still does. */
  #followVersion(entity: Values): void {
    const { versionProperty } = helper(entity).__meta;
    const former = this.#versions.get(entity);
    for (const copy of former === undefined ? [] : (this.#copiesOf(entity) as Values[])) {
      if (Utils.equals(copy[versionProperty], former) && !isChanged(this.#em, copy)) {
        copy[versionProperty] = entity[versionProperty];
      }
    }
  }

  #followDeletions(deleted: readonly object[]): void {
    const copies = new Set(deleted.flatMap(entity => this.#copiesOf(entity)));
    for (const collection of copies.size === 0 ? [] : this.watched.flatMap(collectionsOf)) {
      forgetItems(collection, item => copies.has(item));
    }
  }

  /** When a detached entity is deleted, MikroORM leaves the row's managed instance in its collections. */
  #forgetManagedInstances(unitOfWork: UnitOfWork): void {
    const rows = new Set(
      deletedBy(unitOfWork)
        .filter(entity => this.#batches.has(entity))
        .map(rowKeyOf),
    );
    if (rows.size === 0) {
      return;
    }

    // The same flush may have inserted another row with that key.
    for (const { entity, type } of unitOfWork.getChangeSets()) {
      if (type === ChangeSetType.CREATE) rows.delete(rowKeyOf(entity as object));
    }
    for (const collection of unitOfWork.getIdentityMap().values().flatMap(collectionsOf)) {
      forgetItems(collection, item => isStored(item) && rows.has(rowKeyOf(item)));
    }
  }

  /** Gives the detached instances of these rows the values that were just read or written. */
  #follow(entities: readonly object[]): void {
    for (const entity of this.#copies.size === 0 ? [] : entities.filter(isStored)) {
      const newer = snapshotOf(entity)!;
      for (const copy of this.#copiesOf(entity).filter(each => !isChanged(this.#em, each))) {
        const names = differences(this.#em, copy, snapshotOf(copy)!, newer).filter(name => newer[name] !== undefined);
        if (names.length > 0) copyColumns(this.#em, entity, copy, names);
      }
    }
  }

  /** The other instances of the row that steps have loaded. */
  #copiesOf(entity: object): object[] {
    const copies = this.#copies.get(rowKeyOf(entity)) ?? [];
    return copies.filter(copy => copy !== entity && isStored(copy) && !this.batchOf(copy)!.isPage);
  }

  #addCopy(entity: object): void {
    const copies = [...(this.#copies.get(rowKeyOf(entity)) ?? []), entity];
    this.#copies.set(rowKeyOf(entity), copies.length > maxCopies ? copies.toSpliced(maxCopies / 2, 1) : copies);
  }

  /** Adds a new row to the loaded collections of its parents' detached instances, as MikroORM does for managed ones. */
  #followInsert(entity: object): void {
    for (const relation of this.#copies.size === 0 ? [] : helper(entity).__meta.relations) {
      const parents = relation.kind === ReferenceKind.MANY_TO_ONE ? targetsOf(entity, relation) : [];
      for (const collection of parents.flatMap(parent => this.#copiesOf(parent)).flatMap(collectionsOf)) {
        if (collection.property.name === relation.inversedBy && collection.isInitialized() && !collection.isPartial()) {
          collection.addWithoutPropagation(entity);
        }
      }
    }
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
      if (this.#copies.get(key)?.at(-1) === entity) this.#copies.delete(key);
    }
  }

  #changedIn(batches: readonly Batch[]): object[] {
    return batches.flatMap(({ entities }) => entities.filter(entity => isChanged(this.#em, entity)));
  }
}

function outdatedError(step: string, entity: object, column: string): StepError {
  return new StepError(
    step,
    `\`${helper(entity).__meta.className}.${column}\` was changed in an entity that the step "${listedName(step)}" loaded, but a later ` +
      'instance of that row has another value. Load entities in the step that changes them, and pass ids between steps.',
  );
}
