import { helper, type Collection, type EntityManager, type EntityProperty } from '@mikro-orm/core';
import type { Logger } from '../../core/basics/logger.ts';
import { beforeManyToManyLoad } from '../patches/many-to-many-loads.ts';
import { watchSavepoint } from '../patches/savepoints.ts';
import { deletedBy, isNew } from '../transactions/entity-graph.ts';
import { isRolledBack, rootOf, type DriverTransaction } from '../transactions/open-transaction.ts';
import type { DetachedEntities } from './detached-entities.ts';
import { addedDuringFlush, changedIn, collectionAtRisk, isRemoved, removedIn } from './pending-changes.ts';

const warnings = {
  otherContext: {
    event: 'context_outside_transaction',
    message:
      'a step was called inside `@CreateRequestContext()` or `RequestContext.create()`, so it can read outdated ' +
      'entities, and a retry can lose its changes; use `@EnsureRequestContext()`, or remove the decorator',
  },
  unseenChanges: {
    event: 'outdated_entity',
    message:
      "a query returned a row without the unflushed changes to an earlier step's instance of it; flush before " +
      'the query, or load the entity in the step that changes it',
  },
  differentItems: {
    event: 'outdated_entity',
    message:
      "a step left a collection of the handler's entities with other items than the database has, so later steps get " +
      'those items, but the stored ones after a retry; load the entity inside the step, or filter with `matching()`',
  },
  droppedChanges: {
    event: 'unflushed_work',
    message:
      'a many-to-many relation was loaded while one of its collections had unflushed changes, which MikroORM can ' +
      'drop; load its collections before you change one, or flush before the load',
  },
  droppedEntity: {
    event: 'unflushed_work',
    message:
      'an entity that was persisted or added to a collection during a flush, as by an `afterCreate` hook, was not ' +
      'written; persist it in `beforeFlush`, or write it with `em.insert(entity)`',
  },
} as const;

type Kind = keyof typeof warnings;

/** A new entity that a flush has left unwritten. */
interface LeftOver {
  readonly transaction: DriverTransaction | undefined;
  /** Set if the entity wasn't persisted, but only added to this collection. */
  readonly collection: Collection<object> | undefined;
}

/**
 * Reports where a handler's rows can depend on whether its attempt was resumed. These handlers may well work, so an
 * error would break them. Each kind is logged once per attempt.
 */
export class EntityWarnings {
  readonly #em: EntityManager;
  readonly #logger: Logger;
  readonly #logFields: object;
  readonly #detached: DetachedEntities;
  readonly #logged = new Set<Kind>();
  readonly #leftOver = new Map<object, LeftOver>();
  #isIgnoringLoads = false;

  constructor(em: EntityManager, logger: Logger, logFields: object, detached: DetachedEntities) {
    this.#em = em;
    this.#logger = logger;
    this.#logFields = logFields;
    this.#detached = detached;
    beforeManyToManyLoad(em, relation => this.#loading(relation));
  }

  /** In another request context, `job.em` resolves to that context's EntityManager, whose entities aren't tracked. */
  stepCalled(step: string): void {
    this.#warnOnce('otherContext', () => this.#em.getContext(false) !== this.#em && { step });
  }

  /** @param collections those that the step has loaded, and whose items aren't the stored ones */
  leftDifferent(step: string, collections: ReadonlyArray<Collection<object>>): void {
    this.#warnOnce('differentItems', () => {
      // Unflushed changes explain a difference too, and their flush removes it.
      const pending = collections.length === 0 ? [] : [...changedIn(this.#em), ...removedIn(this.#em)];
      const pendingRoots = new Set<object>(pending.map(entity => helper(entity).__meta.root));
      const collection = collections.find(each => !each.isDirty() && !pendingRoots.has(each.property.targetMeta!.root));

      return collection !== undefined && { step, ...fieldsOf(collection) };
    });
  }

  loaded(entity: object): void {
    this.#warnOnce('unseenChanges', () => {
      const step = this.#detached.stepWithChangesTo(entity);
      return step !== undefined && { step, entity: helper(entity).__meta.className };
    });
  }

  /** Runs queries of the library that load into a fork, where they can't drop anything. */
  async ignoringLoads<T>(work: () => Promise<T>): Promise<T> {
    this.#isIgnoringLoads = true;
    try {
      return await work();
    } finally {
      this.#isIgnoringLoads = false;
    }
  }

  /**
   * Call from `afterFlush`. MikroORM 6.6 to 7.2 drop an entity that a hook has persisted if it has no primary key yet, or
   * if its nested transaction ends. Which flush runs the hook depends on auto-flushes, and so on what is loaded.
   */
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
      if (transaction !== undefined && rootOf(transaction) === root) this.#leftOver.delete(entity);
    }
  }

  /** Call when no step is running, to report what the flushes since the last call have dropped. */
  checkFlushes(step: string | undefined): void {
    const unwritten = [...this.#leftOver].filter(
      ([entity, { transaction, collection }]) =>
        isNew(entity) && !(transaction && isRolledBack(transaction)) && (collection?.contains(entity, false) ?? true),
    );
    this.#leftOver.clear();
    this.#warnOnce('droppedEntity', () => {
      const pending = new Set(unwritten.length === 0 ? [] : changedIn(this.#em));
      const [dropped] = unwritten.find(([entity]) => !pending.has(entity)) ?? [];

      return dropped !== undefined && { step, entity: helper(dropped).__meta.className };
    });
  }

  /** Whether the load drops a change depends on what is loaded already. */
  #loading(relation: EntityProperty): void {
    this.#warnOnce('droppedChanges', () => {
      const collection = this.#isIgnoringLoads ? undefined : collectionAtRisk(this.#em.getContext(false), relation);
      return collection !== undefined && fieldsOf(collection);
    });
  }

  /** @param detect returns the log fields if the warning applies */
  #warnOnce(kind: Kind, detect: () => object | false): void {
    const fields = !this.#logged.has(kind) && detect();
    if (fields) {
      this.#logged.add(kind);
      this.#logger.warn({ event: warnings[kind].event, ...this.#logFields, ...fields }, warnings[kind].message);
    }
  }
}

function fieldsOf({ owner, property }: Collection<object>): object {
  return { entity: helper(owner).__meta.className, collection: property.name };
}
