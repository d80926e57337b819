import {
  EventType,
  helper,
  type Configuration,
  type EntityManager,
  type EventSubscriber,
  type TransactionEventArgs,
} from '@mikro-orm/core';
import { Attached } from '../../core/basics/short-lived.ts';
import { permanentRefusal, type PermanentError } from '../../core/basics/handler-errors.ts';
import { changedIn, isChanged, PendingChanges } from './pending-changes.ts';
import { isLeftToOuter } from './shared-changes.ts';
import { observeTransactions } from '../patches/intercept-orm.ts';
import { observeFlushes, type FlushObserver } from '../patches/observe-flushes.ts';
import { entitiesOf, isNew, isStored } from '../transactions/state/entity-graph.ts';

const watches = new Attached<EntityManager, ChangeWatch>();

/** Call before a handler uses `em`, so that `unflushedRefusal()` can tell its own changes from the others. */
export function watchChanges(em: EntityManager): void {
  if (watches.get(em)) return;

  const watch = new ChangeWatch(em);
  watches.set(em, watch);
  observeFlushes(em, watch);
  observeTransactions(em, running => watch.follow(running));
  em.getEventManager().registerSubscriber(transactionSubscriber);
  if (hasLoadHooks(em)) em.getEventManager().registerSubscriber(loadSubscriber);
}

/**
 * The error for a handler that has returned with changes that it never tried to write. Waits for flushes and
 * transactions in progress, such as those of a listener that nobody awaits.
 */
export function unflushedRefusal(
  ems: readonly EntityManager[],
): PermanentError | undefined | Promise<PermanentError | undefined> {
  for (const watch of ems.map(em => watches.get(em))) {
    const entity = watch?.firstUnflushed();
    if (entity === undefined) continue;

    const { writing } = watch!;
    if (writing !== undefined) return writing.then(() => unflushedRefusal(ems));

    return permanentRefusal(
      `The handler returned with an unflushed change to an entity ${helper(entity).__meta.className}, which was not ` +
        'written. Call `await em.flush()`, or make the change in `job.transactional()`. To discard a change that ' +
        'only serves a calculation, call `em.clear()` before returning.',
    );
  }

  return undefined;
}

/** The pending `remove()` calls, without those that `em.rollback()` has undone. */
export function intendedRemovals(em: EntityManager): object[] {
  const watch = watches.get(em);
  return [...em.getUnitOfWork(false).getRemoveStack()].filter(entity => !watch?.isRolledBackRemoval(entity));
}

/** An entity with a change that nothing has tried to write, or is writing now. */
export function forgottenChange(em: EntityManager): object | undefined {
  const watch = watches.get(em);
  return watch?.writing === undefined ? watch?.firstUnflushed() : undefined;
}

/** For an EntityManager inside a transaction, whose `em.transactional()` is a savepoint. MikroORM 6 has no events for those. */
export function watchSavepoints(em: EntityManager): void {
  watches.get(em)!.hasSavepoints = true;
}

/**
 * Remembers the pending changes that aren't a forgotten flush: those that a failed flush or a rollback has left in the
 * entities, and those that hooks make after a load or a write, as when they decrypt a property.
 */
class ChangeWatch implements FlushObserver {
  flushing: PromiseWithResolvers<void> | null = null;
  hasSavepoints = false;
  readonly #em: EntityManager;
  /** The ends of the running `em.transactional()` calls. They never reject. */
  #transactions: Set<Promise<void>> | undefined;
  /** `em.rollback()` leaves these in the remove stack, until a flush empties it. */
  #rolledBackRemovals: ReadonlySet<object> | undefined;
  #excused: WeakMap<object, PendingChanges> | undefined;

  constructor(em: EntityManager) {
    this.#em = em;
  }

  /** The end of a flush or transaction in progress. */
  get writing(): Promise<void> | undefined {
    return this.flushing?.promise ?? this.#transactions?.values().next().value;
  }

  firstUnflushed(): object | undefined {
    const removals = this.#em.getUnitOfWork(false).getRemoveStack();
    for (const entity of removals) if (!this.isRolledBackRemoval(entity)) return entity;

    const now = new PendingChanges(this.#em);
    return now.entities.find(
      entity => !removals.has(entity) && now.hasChangedSince(entity, this.#excused?.get(entity)),
    );
  }

  excuse(changed: readonly object[]): void {
    if (changed.length === 0) return;

    const changes = new PendingChanges(this.#em, changed);
    this.#excused ??= new WeakMap();
    for (const entity of [...changed, ...changes.entities.filter(isNew)]) this.#excused.set(entity, changes);
  }

  /** Only the entities that the transaction shares with the handler are affected. */
  transactionEnded(transaction: EntityManager, isRolledBack: boolean): void {
    const orphans = isRolledBack ? [...this.#em.getUnitOfWork(false).getOrphanRemoveStack()].filter(isStored) : [];
    const pending = [...changedIn(this.#em), ...orphans].filter(entity => !isLeftToOuter(entity));
    if (pending.length === 0) return;

    // A new entity without a key is in no identity map.
    const shared = new Set(entitiesOf(transaction));
    this.excuse(pending.filter(entity => shared.has(entity) || (isRolledBack && isNew(entity))));
  }

  isRolledBackRemoval(entity: object): boolean {
    return this.#rolledBackRemovals?.has(entity) === true;
  }

  /** Call after `em.rollback()`. Only `em.begin()` makes the handler's own removals part of a transaction. */
  excuseRemovals(): void {
    this.#rolledBackRemovals = new Set(this.#em.getUnitOfWork(false).getRemoveStack());
  }

  async follow(transaction: Promise<unknown>): Promise<unknown> {
    const ended = Promise.withResolvers<void>();
    (this.#transactions ??= new Set()).add(ended.promise);
    try {
      return await transaction;
    } catch (error) {
      if (this.hasSavepoints) this.transactionEnded(this.#em, true);
      throw error;
    } finally {
      this.#transactions.delete(ended.promise);
      ended.resolve();
    }
  }

  async around(flush: () => Promise<void>): Promise<void> {
    this.flushing ??= Promise.withResolvers();
    try {
      await flush();
    } catch (error) {
      this.excuse(changedIn(this.#em));
      throw error;
    }

    const written = this.#em.getUnitOfWork(false).getChangeSets();
    this.excuse(written.map(({ entity }): object => entity).filter(entity => isChanged(this.#em, entity)));
  }

  idle(): void {
    this.flushing?.resolve();
    this.flushing = null;
    this.#rolledBackRemovals = undefined;
  }

  computed(): void {}

  cleared(): void {
    this.#rolledBackRemovals = undefined;
  }
}

const transactionSubscriber: EventSubscriber = {
  afterTransactionCommit: event => transactionEnded(event, false),
  afterTransactionRollback: event => transactionEnded(event, true),
};

const loadSubscriber: EventSubscriber = {
  onLoad({ em, entity }) {
    const watch = watches.get(em);
    if (watch !== undefined && isChanged(em, entity as object)) watch.excuse([entity as object]);
  },
};

function transactionEnded({ em }: TransactionEventArgs, isRolledBack: boolean): void {
  const watch = watches.get(em) ?? watches.get(em.config.get('context')(em.name) ?? em);
  // The transaction of a flush is covered by `around()`.
  if (watch?.flushing !== null) return;

  watch.transactionEnded(em, isRolledBack);
  if (isRolledBack) watches.get(em)?.excuseRemovals();
}

const loadHooks = new WeakMap<Configuration, boolean>();

/** Without the application's own listeners, one of ours would slow down every query. */
function hasLoadHooks(em: EntityManager): boolean {
  return loadHooks.getOrInsertComputed(em.config, () =>
    [...em.getMetadata()].some(meta => em.getEventManager().hasListeners(EventType.onLoad, meta)),
  );
}
