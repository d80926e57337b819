import { Collection, helper, ReferenceKind, type EntityManager, type FlushEventArgs } from '@mikro-orm/core';
import { PermanentError } from '../../../core/basics/handler-errors.ts';
import type { StepTransaction, Transact } from '../../../core/contracts/step-environment.ts';
import { listedName, StepError } from '../../../core/job/steps.ts';
import { takeOverRemovals } from '../../handlers/inherited-removals.ts';
import { hasUnflushed, isRemoved, PendingChanges, removedIn } from '../../handlers/pending-changes.ts';
import { rawValues } from '../../handlers/settled-transaction.ts';
import { discardChanges, evict, forgetDeleted, forgetItems, unschedule } from '../../patches/entity-state.ts';
import { HeldConnections } from '../../patches/held-connections.ts';
import {
  collectionsOf,
  deletedBy,
  entitiesOf,
  isLoaded,
  isNew,
  isStored,
  reachableFrom,
  rowKeyOf,
  type Values,
} from '../../transactions/entity-graph.ts';
import { isDisturbedByRead } from '../../transactions/open-transaction.ts';
import type { ModeParts } from '../mode-parts.ts';
import { DetachedEntities } from './detached-entities.ts';
import { EntityWarnings } from './entity-warnings.ts';
import { Overwrites } from './overwrites.ts';
import { reloadEntities, wholeCollections } from './reload-entities.ts';
import { SiblingFlushes } from './sibling-flushes.ts';

/**
 * The unflushed changes of a handler's entities:
 *
 * - `earlier`: all of them were made before the running steps began.
 * - `ready`: all of them were made by the running steps.
 * - `unready`: the steps' changes are mixed with earlier ones, or include an incomplete entity.
 * - `rolled_back`: they may be left over from a transaction or flush whose error the step has caught.
 * - `discarded`: a parallel transactional step has dropped them with its own.
 */
export type StepChanges = 'none' | 'earlier' | 'ready' | 'unready' | 'rolled_back' | 'discarded';

interface SharedTransaction<Em, T> extends StepTransaction<Em, T> {
  /** Called if a page commits although it may have changed an outside entity. */
  readonly onOutsideChange: () => void;
}

/** Bounds the memory of a step that deletes and flushes in a loop. */
const maxDeleted = 10_000;

/** Every flush visits the managed references, so a loop keeps only those of this many steps. */
const stepsWithReferences = 8;

/** Emptying a collection item by item takes quadratic time, so a larger one is replaced. */
const maxForgottenItems = 1000;

/** The time from the start of a step until no step is running. Parallel steps share one. */
interface Period {
  readonly step: string;
  /** False for the later rounds of a loop. */
  readonly isFirstOfName: boolean;
  /** The identity map at the start, with whether each entity was loaded. */
  readonly known: ReadonlyMap<object, boolean>;
  readonly loadedCollections: ReadonlySet<Collection<object>>;
  readonly pending: PendingChanges;
  running: number;
  refreshed?: Promise<void>;
  /** Whether a transaction was rolled back and left its changes in the entities. */
  hasRolledBack?: boolean;
  /** Whether the rollback of a transactional step has dropped changes, which may be those of a parallel step. */
  hasDiscarded?: boolean;
}

/**
 * Keeps a handler's EntityManager as a resumed attempt would find it, which skips the completed steps. An entity is:
 *
 * - *the handler's*, if it was loaded outside steps. All steps share it.
 * - *attached*, if a step loaded it into a relation of the handler's. It stays managed, and each step reads it again.
 * - *detached*, if a step loaded it otherwise. It leaves the identity map, and `DetachedEntities` watches it.
 *
 * With `entities: 'legacy'`, what a step has loaded becomes the handler's, and so do its unflushed changes.
 */
export class StepEntities<Em extends EntityManager> {
  readonly warnings: EntityWarnings;
  readonly siblingFlushes: SiblingFlushes;
  readonly #em: Em;
  readonly #isLegacy: boolean;
  readonly #overwrites = new Overwrites();
  readonly #transact: Transact<Em>;
  readonly #detached: DetachedEntities;
  readonly #connections: HeldConnections;
  readonly #names = new Set<string>();
  #attached = new Set<object>();
  /** The collections that steps have loaded whole into managed entities. */
  readonly #attachedCollections = new WeakSet<Collection<object>>();
  #hasAttachedCollections = false;
  /** The references that each of a loop's latest steps has left in the identity map. */
  readonly #references: object[][] = [];
  /** Whether a page, which has instances of its own, may have changed the rows of the handler's entities. */
  #isAfterPage = false;
  #deleted: object[] = [];
  /** The entities with which plain steps have ended unflushed. */
  readonly #changedBySteps = new WeakSet<object>();
  /** The last plain step that threw with unflushed changes. They stay, because a handler may record a failure that way. */
  #failedStep: { readonly changed: ReadonlySet<object>; readonly onLateFlush: () => void } | null = null;
  #period: Period | null = null;
  /** The EntityManager of the running transactional step, page or `job.transactional()`. */
  #transaction: { readonly em: Em; readonly isPage: boolean } | null = null;
  /** The identity map at the start of `job.transactional()`. */
  #knownAtCompletion: Period['known'] | undefined;

  constructor({ em, attempt, logger, transact }: ModeParts<Em>) {
    this.#em = em;
    this.#isLegacy = attempt.entities === 'legacy';
    this.#transact = transact;
    this.#connections = new HeldConnections(em);
    this.#detached = new DetachedEntities(em);
    this.warnings = new EntityWarnings(em, logger, attempt.logFields, this.#detached);
    this.siblingFlushes = new SiblingFlushes(em, this.warnings);

    const atStart = new WeakMap<EntityManager, PendingChanges>();
    const isInPlainStep = () => this.#period !== null && this.#transaction === null;
    em.getEventManager().registerSubscriber(rawValues);
    em.getEventManager().registerSubscriber({
      onLoad: ({ em: loading, entity }) => {
        if (loading !== em.getContext(false) || this.#transaction?.isPage) return;

        this.#detached.loaded(entity as object);
        this.warnings.loaded(entity as object);
      },
      onFlush: flush => {
        this.#detached.flushing(flush.uow);
        return this.#checkOverwrites(flush);
      },
      afterUpsert: ({ entity }) => this.#overwrites.upserted(entity as object),
      beforeFlush: flush => {
        // Whether MikroORM undoes a deletion depends on what is loaded, and so on whether the attempt was resumed.
        if (this.#deleted.length > 0 && flush.em === em.getContext(false)) {
          forgetDeleted(flush.em, this.#deleted, this.#detached.watched);
        }
        this.#includeDetached(flush);
      },
      afterFlush: ({ em: flushed, uow }) => {
        this.#overwrites.flushed(uow);
        if (flushed !== em && flushed !== em.getContext(false)) return;

        this.warnings.hookEntities.flushed(flushed);
        this.#reportLateFlush(uow);
        unschedule(em, deletedBy(uow));
        this.#deleted = this.#deleted.concat(deletedBy(uow));
        if (!this.#transaction?.isPage) this.#detached.flushed(uow);
        if (this.#deleted.length > maxDeleted) this.#forgetDeleted();
      },
      beforeTransactionStart: ({ em: own }) => {
        if (isInPlainStep() && own !== em) atStart.set(own, new PendingChanges(em, []));
      },
      afterTransactionRollback: ({ em: own, transaction }) => {
        this.warnings.hookEntities.rolledBack(transaction as object);
        if (isInPlainStep()) {
          this.#period!.hasRolledBack ||= new PendingChanges(em, []).since(atStart.get(own)).length > 0;
        }
      },
    });
  }

  /**
   * Runs a `job.step()`, including its checkpoint.
   *
   * @param onLateFlush called if the step throws, and a later flush writes the changes that it has left
   */
  async duringStep<T>(name: string, step: () => Promise<T>, onLateFlush: () => void): Promise<T> {
    return this.#during(name, async period => {
      // Beside a transaction, which has read them already, the query could wait for its connection.
      if (period.running === 1) period.refreshed = this.#refreshAttached(this.#em);
      await period.refreshed;
      try {
        return await step();
      } catch (error) {
        const changed = new Set(this.#pending().since(period.pending));
        if (changed.size > 0) this.#failedStep = { changed, onLateFlush };
        throw error;
      }
    });
  }

  changes(): StepChanges {
    const pending = this.#pending();
    const period = this.#period;
    if (period?.hasDiscarded) {
      return 'discarded';
    }
    if (pending.entities.length === 0) {
      return 'none';
    }
    const ofSteps = this.#isLegacy || period === null ? [] : pending.since(period.pending);
    if (period === null || ofSteps.length === 0) {
      return 'earlier';
    }
    if (period.hasRolledBack) {
      return 'rolled_back';
    }

    ofSteps.forEach(entity => this.#changedBySteps.add(entity));
    const hasIncomplete = pending.entities.some(entity => isIncomplete(entity) && !isRemoved(this.#em, entity));
    return period.pending.entities.length > 0 || hasIncomplete ? 'unready' : 'ready';
  }

  transaction<T>(step: SharedTransaction<Em, T>): Promise<T> {
    return this.#during(step.name, period => (step.isPage ? this.#page(step, period) : this.#step(step, period)));
  }

  /** Commits the unflushed changes with `checkpoint`. @returns the error, if a later flush can still write them */
  async flush(
    step: Pick<StepTransaction<Em, void>, 'checkpoint' | 'signal'>,
  ): Promise<{ readonly error: unknown } | null> {
    const before = this.#pending().entities;
    let isFlushed = false;
    try {
      await this.#transact<void>(this.#em, {
        signal: step.signal,
        work: async em => this.#enter(em, false),
        checkpoint: store => ((isFlushed = true), step.checkpoint(store)),
      });
      return null;
    } catch (error) {
      // MikroORM marks an entity as written with its statement, and a rollback doesn't undo that.
      const after = new Set(this.#pending().entities);
      if (!isFlushed && before.every(entity => after.has(entity))) return { error };

      this.#discard();
      throw error;
    } finally {
      this.#transaction = null;
    }
  }

  /** Call in the transaction of `job.transactional()`, before its callback. */
  async beginCompleting(transaction: Em): Promise<void> {
    this.#enter(transaction, false);
    this.#knownAtCompletion = this.#known();
    this.#recall();
    await this.#refreshAttached(transaction);
  }

  releaseConnections(): Promise<boolean> {
    return this.#connections.release();
  }

  /**
   * @returns whether an entity that has left the identity map has unflushed changes
   * @throws PermanentError if a stored step or page has lost a change
   */
  end(): boolean {
    this.warnings.checkFlushes(undefined);
    this.#forgetDeleted();
    const changed = this.#detached.changed();
    if (changed.length === 0) {
      this.#refuseLost(this.#detached.recall());
    }

    return changed.length > 0;
  }

  async #step<T>(step: StepTransaction<Em, T>, period: Period): Promise<T> {
    const known = period.running > 1 ? this.#known() : period.known;
    const work = async (em: Em) => {
      this.#enter(em, false);
      await this.#refreshAttached(em);
      return step.work(em);
    };

    try {
      return await this.#transact(this.#em, { ...step, work });
    } catch (error) {
      this.siblingFlushes.rolledBack();
      period.hasDiscarded = period.running > 1 && this.#pending().entities.length > 0;
      this.#discard();
      this.#discardTransaction();
      throw error;
    } finally {
      this.#transaction = null;
      // Further steps of this period, as from `Promise.all()`, must not find this one's entities either.
      if (period.running > 1) this.#detachLoaded({ ...period, known });
    }
  }

  /** Runs a page on an empty fork. It rolls back if it changes an outside entity, which its flush would miss. */
  async #page<T>(step: SharedTransaction<Em, T>, period: Period): Promise<T> {
    // A fork, because with the option `clear` MikroORM would still merge the transaction's entities into `job.em`.
    const from = this.#em.fork({ keepTransactionContext: true }) as Em;
    // The changes of a parallel step can't be told from the page's. That step writes them.
    const isAlone = () => period.running === 1;
    const wasAlone = isAlone();

    try {
      const result = await this.#transact<T>(from, {
        signal: step.signal,
        work: em => (this.#enter(em, true), step.work(em)),
        checkpoint: (store, value) => {
          this.#forgetDeleted();
          const changed = wasAlone && isAlone() ? this.#pending().since(period.pending) : [];
          // A handler that had unflushed changes before the page is going to flush, which writes these too.
          if (changed.length > 0 && period.pending.entities.length > 0) {
            step.onOutsideChange();
          } else if (changed.length > 0) {
            this.#refuseLost(this.#detached.recall());
            throw outsideChangeError(step.name);
          }
          return step.checkpoint(store, value);
        },
      });
      this.#detachPage(step.name, entitiesOf(from), period);

      return result;
    } catch (error) {
      if (wasAlone && isAlone() && period.pending.entities.length === 0) this.#discard();
      this.#discardTransaction();
      throw error;
    } finally {
      this.#transaction = null;
    }
  }

  async #during<T>(name: string, step: (period: Period) => Promise<T>): Promise<T> {
    this.warnings.stepCalled(name);
    const period = (this.#period ??= this.#beginPeriod(name));
    period.running++;
    const result = await step(period).finally(() => {
      if (--period.running === 0) {
        this.#period = null;
        this.#detachLoaded(period);
      }
    });

    if (period.running === 0) {
      this.warnings.checkFlushes(name);
      const loaded = loadedCollectionsOf(this.#em).filter(each => !period.loadedCollections.has(each));
      if (loaded.length > 0 && !this.#isLegacy) await this.#attachCollections(name, loaded);
    }

    return result;
  }

  async #attachCollections(step: string, loaded: ReadonlyArray<Collection<object>>): Promise<void> {
    const whole = new Set(await this.warnings.ignoringLoads(() => wholeCollections(this.#em, loaded)));
    whole.forEach(collection => this.#attachedCollections.add(collection));
    this.#hasAttachedCollections ||= whole.size > 0;
    this.warnings.leftDifferent(
      step,
      loaded.filter(each => !whole.has(each)),
    );
  }

  #beginPeriod(step: string): Period {
    const isFirstOfName = !this.#names.has(listedName(step));
    this.#names.add(listedName(step));
    this.#forgetDeleted();
    if (isFirstOfName) {
      this.#recall();
    }

    const loadedCollections = new Set(loadedCollectionsOf(this.#em));

    return { step, isFirstOfName, known: this.#known(), loadedCollections, pending: this.#pending(), running: 0 };
  }

  #known(): Period['known'] {
    return new Map(entitiesOf(this.#em).map(entity => [entity, isLoaded(entity)]));
  }

  /** Sorts what the period's steps have loaded or created into attached and detached entities. */
  #detachLoaded({ step, isFirstOfName, known }: Period): void {
    this.#forgetDeleted();
    const isOfSteps = (entity: object) => known.get(entity) !== isLoaded(entity) || this.#attached.has(entity);
    const managed = entitiesOf(this.#em);
    const ofSteps = managed.filter(isOfSteps);
    if (ofSteps.length === 0 || this.#isLegacy) {
      return;
    }

    const pending = new PendingChanges(this.#em, []).entities;
    const ofHandler = this.#restored(known, managed).filter(entity => !isOfSteps(entity));
    if (pending.length === 0) {
      ofHandler.forEach(dropAddedItems);
    }
    const reachable = reachableFrom([...ofHandler, ...pending]);
    this.#attached = new Set(ofSteps.filter(entity => reachable.has(entity)));

    const references = new Set(ofSteps.filter(entity => !known.has(entity) && isBareReference(entity)));
    if (!isFirstOfName && this.#references.push([...references]) > stepsWithReferences) {
      this.#references
        .shift()!
        .filter(isBareReference)
        .forEach(entity => this.#attached.add(entity));
    }

    const leaving = ofSteps.filter(entity => !reachable.has(entity) && !references.has(entity));
    evict(this.#em, new Set(leaving));
    const entities = leaving.filter(entity => this.#detached.batchOf(entity) === undefined);
    this.#detached.add({ step, isPage: false, entities }, isFirstOfName);
  }

  /** MikroORM's merge after a transaction replaces an entity with any other instance of its row that it can reach. */
  #restored(known: Period['known'], managed: readonly object[]): readonly object[] {
    const replaced = new Set(
      managed.filter(entity => !known.has(entity) && this.#detached.batchOf(entity)).map(rowKeyOf),
    );
    if (replaced.size === 0) {
      return managed;
    }

    for (const entity of known.keys()) {
      if (isStored(entity) && replaced.has(rowKeyOf(entity))) {
        this.#em.getUnitOfWork(false).getIdentityMap().store(entity);
      }
    }
    return entitiesOf(this.#em);
  }

  #detachPage(step: string, loaded: readonly object[], { known, isFirstOfName }: Period): void {
    const entities = loaded.filter(entity => !known.has(entity) && this.#detached.batchOf(entity) === undefined);
    // Lazy loading through these entities must join a later page's transaction, which may hold the only connection.
    const contextual = this.#em.fork({ useContext: true }).getUnitOfWork(false);
    const visited = new Set(loaded);
    loaded.forEach(entity => contextual.merge(entity, visited));
    contextual.clear();

    this.#isAfterPage = !this.#isLegacy;
    this.#detached.add({ step, isPage: true, entities }, isFirstOfName);
  }

  async #refreshAttached(em: Em): Promise<void> {
    const isAfterPage = this.#isAfterPage;
    this.#isAfterPage = false;
    if (!isAfterPage && this.#attached.size === 0 && !this.#hasAttachedCollections) {
      return;
    }

    // Reading the handler's versioned entities again would defeat their optimistic lock.
    const isOutdated = (entity: object) =>
      this.#attached.has(entity) || (isAfterPage && !helper(entity).__meta.versionProperty);
    const loaded = entitiesOf(em).filter(entity => isLoaded(entity) && isStored(entity));
    const collections = loaded.flatMap(collectionsOf).filter(each => this.#attachedCollections.has(each));
    const missing = await reloadEntities(em, loaded.filter(isOutdated), collections);
    [em, this.#em].forEach(each => evict(each, missing));
  }

  #enter(em: Em, isPage: boolean): void {
    this.#transaction = { em, isPage };
    if (isPage) return;

    // With MikroORM 6, a transaction doesn't inherit new entities without a key, so their steps would be stored without them.
    const persisted = [...this.#em.getUnitOfWork(false).getPersistStack()];
    const created = persisted.filter(entity => this.#changedBySteps.has(entity) && !helper(entity).hasPrimaryKey());
    if (![...reachableFrom(created)].some(isIncomplete)) em.persist(created);
    takeOverRemovals(this.#em, em);
  }

  /** Adds the changed entities of earlier steps to a flush of `job.em` or of its transaction. */
  #includeDetached({ em }: FlushEventArgs): void {
    if (this.#transaction?.isPage || em !== (this.#transaction?.em ?? this.#em.getContext(false))) {
      return;
    }

    const removed = new Set(removedIn(em));
    const changed = this.#detached.changed().filter(entity => !removed.has(entity));
    if (changed.length > 0) {
      this.#detached.refuseOutdated(changed, entitiesOf(em));
      em.persist(changed);
    }
  }

  #checkOverwrites(flush: FlushEventArgs): Promise<void> | undefined {
    const known = this.#period?.known ?? this.#knownAtCompletion;
    // The query would prolong the flush, and MikroORM loses what a parallel step changes during a flush.
    if (!known?.size || this.siblingFlushes.hasSibling || (this.#transaction === null && isDisturbedByRead(flush.em))) {
      return undefined;
    }

    const isOfHandler = (entity: object) => known.get(entity) === true && !this.#attached.has(entity);
    return this.warnings.checkOverwrites(this.#period?.step, () => this.#overwrites.find(flush, isOfHandler));
  }

  #reportLateFlush(uow: FlushEventArgs['uow']): void {
    const failed = this.#failedStep;
    if (failed === null) {
      return;
    }

    const owners = uow.getCollectionUpdates().map(({ owner }) => owner);
    if ([...uow.getChangeSets().map(({ entity }) => entity), ...owners].some(entity => failed.changed.has(entity))) {
      this.#failedStep = null;
      failed.onLateFlush();
    }
  }

  /** A change to a step's entity is still written by the next flush, but a page has committed without it. */
  #recall(): void {
    const changed = this.#detached.recall().filter(entity => this.#detached.batchOf(entity)!.isPage);
    if (changed.length > 0 && changed.length === this.#detached.changed().length) this.#refuseLost(changed);
  }

  /** No retry can bring back a change whose step or page is stored. */
  #refuseLost([entity]: readonly object[]): void {
    if (entity !== undefined) {
      throw new PermanentError(
        `A change to a ${helper(entity).__meta.className} was not written, because the step ` +
          `"${listedName(this.#detached.batchOf(entity)!.step)}" had loaded it many steps or pages earlier. Cache ids, and load ` +
          'entities in the step or page that changes them.',
      );
    }
  }

  #pending(): PendingChanges {
    if (this.#transaction === null) this.#forgetDeleted();
    return new PendingChanges(this.#em, this.#detached.changed());
  }

  #forgetDeleted(): void {
    if (this.#deleted.length > 0) forgetDeleted(this.#em, this.#deleted.splice(0), this.#detached.watched);
  }

  /** Drops the changes of a step that was rolled back, because its retry repeats them. */
  #discard(): void {
    this.#deleted = [];
    discardChanges(this.#em, [...reachableFrom([...entitiesOf(this.#em), ...this.#detached.watched])]);
    // Calls of `persist()` and `remove()` are not part of a snapshot.
    if (hasUnflushed(this.#em)) this.#em.getUnitOfWork(false).clear();
  }

  /** Only the transaction's own entities: those that they refer to may have changes of the handler or a parallel step. */
  #discardTransaction(): void {
    if (this.#transaction !== null) discardChanges(this.#transaction.em, entitiesOf(this.#transaction.em));
  }
}

/**
 * Such a reference can stay managed, which `em.populate()` needs in order to initialize it. It holds no outdated values,
 * and no one-to-one relation through which loading it would change a detached entity.
 */
function isBareReference(entity: object): boolean {
  return (
    !isLoaded(entity) &&
    helper(entity).__meta.relations.every(({ kind, primary }) => kind !== ReferenceKind.ONE_TO_ONE && !primary)
  );
}

function loadedCollectionsOf(em: EntityManager): Array<Collection<object>> {
  return entitiesOf(em)
    .flatMap(collectionsOf)
    .filter(collection => collection.isInitialized());
}

/** `add()` on a collection that isn't loaded keeps its items after the flush, and every later flush visits them. */
function dropAddedItems(entity: object): void {
  for (const collection of collectionsOf(entity)) {
    const added = collection.isInitialized() ? 0 : collection.getItems(false).length;
    if (added === 0) continue;

    // The handler may hold the collection, and no flush would find what it adds to one that was replaced.
    if (added <= maxForgottenItems) {
      forgetItems(collection, () => true);
    } else {
      Collection.create(entity, collection.property.name as never, undefined, false);
    }
  }
}

/** Whether a new entity lacks a required value, which a later step may assign. */
function isIncomplete(entity: object): boolean {
  const { props, root, hooks } = helper(entity).__meta;

  return (
    isNew(entity) &&
    !hooks.beforeCreate?.length &&
    props.some(property => {
      const { name, kind, nullable, autoincrement, defaultRaw, onCreate, generated, embedded, persist } = property;
      const isColumn = (kind === ReferenceKind.SCALAR || property.owner) && !embedded && persist !== false;
      const isGenerated = autoincrement || defaultRaw || onCreate || generated || name === root.discriminatorColumn;

      return isColumn && !nullable && !isGenerated && (entity as Values)[name] == null;
    })
  );
}

function outsideChangeError(name: string): StepError {
  return new StepError(
    name,
    `A page of the step "${listedName(name)}" was rolled back, because it changed an entity that was loaded outside it. Load the ` +
      'entities that a page changes in its callback, and assign copies of the objects and dates that later pages change.',
  );
}
