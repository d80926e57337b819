import { helper, type Collection, type EntityManager, type EntityProperty } from '@mikro-orm/core';
import type { Logger } from '../../../core/basics/logger.ts';
import { changedIn, collectionAtRisk, removedIn } from '../../handlers/pending-changes.ts';
import { beforeManyToManyLoad } from '../../patches/many-to-many-loads.ts';
import { collectionFields, droppedChangeWarnings, HookEntities } from '../dropped-changes.ts';
import type { DetachedEntities } from './detached-entities.ts';
import type { Overwrite } from './overwrites.ts';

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
  parallelChanges: {
    event: 'unflushed_work',
    message:
      'parallel steps share their entity changes, so if one fails, another can lose its changes or run again despite ' +
      'its `maxAttempts`; use `defineWorkflow()`, or change entities only in `job.transactionalStep()`',
  },
  flushedBySibling: {
    event: 'repeated_changes',
    message:
      'a step failed after a parallel step had flushed one of its entities, so a retry applies that change again; ' +
      'use `defineWorkflow()`, or change entities only in `job.transactionalStep()`',
  },
  overwrite: {
    event: 'outdated_entity',
    message:
      'a step overwrites a value that was written after the handler had loaded the entity; use `defineWorkflow()`, ' +
      'or load the entity in the step with `{ refresh: true }`',
  },
  ...droppedChangeWarnings,
} as const;

type Kind = keyof typeof warnings;

/**
 * Reports where a handler's rows can depend on whether its attempt was resumed. These handlers may well work, so an
 * error would break them. Each kind is logged once per attempt.
 */
export class EntityWarnings {
  readonly hookEntities = new HookEntities();
  readonly #em: EntityManager;
  readonly #logger: Logger;
  readonly #logFields: object;
  readonly #detached: DetachedEntities;
  readonly #logged = new Set<Kind>();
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

      return collection !== undefined && { step, ...collectionFields(collection) };
    });
  }

  loaded(entity: object): void {
    this.#warnOnce('unseenChanges', () => {
      const step = this.#detached.stepWithChangesTo(entity);
      return step !== undefined && { step, entity: helper(entity).__meta.className };
    });
  }

  changedInParallel(step: string): void {
    this.#warnOnce('parallelChanges', () => ({ steps: [step] }));
  }

  failedAfterFlush(step: string, entity: object): void {
    this.#warnOnce('flushedBySibling', () => ({ step, entity: helper(entity).__meta.className }));
  }

  /** @param step undefined in `job.transactional()` */
  async checkOverwrites(step: string | undefined, find: () => Promise<Overwrite | undefined>): Promise<void> {
    const overwrite = this.#logged.has('overwrite') ? undefined : await find();
    this.#warnOnce('overwrite', () => overwrite !== undefined && { step, ...overwrite });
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

  /** Call when no step is running, to report what the flushes since the last call have dropped. */
  checkFlushes(step: string | undefined): void {
    const dropped = this.hookEntities.takeDropped(this.#em);
    this.#warnOnce('droppedEntity', () => dropped !== undefined && { step, entity: helper(dropped).__meta.className });
  }

  /** Whether the load drops a change depends on what is loaded already. */
  #loading(relation: EntityProperty): void {
    this.#warnOnce('droppedChanges', () => {
      const collection = this.#isIgnoringLoads ? undefined : collectionAtRisk(this.#em.getContext(false), relation);
      return collection !== undefined && collectionFields(collection);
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
