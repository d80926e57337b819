import type { EntityManager, UnitOfWork } from '@mikro-orm/core';
import { AsyncVariable } from '../../../core/loops/async-context.ts';
import { isLoaded } from '../../transactions/entity-graph.ts';
import type { EntityWarnings } from './entity-warnings.ts';

/** One run of the callback of a `job.step()`. */
interface Callback {
  readonly step: string;
  /** An entity of this step whose change other code has flushed. */
  flushedByOther?: object;
}

/**
 * Reports when the flush of one step writes the entities of a parallel `job.step()`. An entity counts for the step that
 * has loaded or created it, because nothing shows who has changed it since.
 */
export class SiblingFlushes {
  readonly #warnings: EntityWarnings;
  readonly #current = new AsyncVariable<Callback>();
  readonly #running = new Set<Callback>();
  readonly #origins = new WeakMap<object, Callback | undefined>();

  constructor(em: EntityManager, warnings: EntityWarnings) {
    this.#warnings = warnings;
    em.getEventManager().registerSubscriber({
      onInit: ({ entity }) => this.#note(entity as object),
      onLoad: ({ entity }) => this.#note(entity as object),
      onFlush: ({ uow }) => this.#flushing(uow),
    });
  }

  /** Whether the callback of another `job.step()` than the caller's is running. */
  get hasSibling(): boolean {
    return [...this.#running].some(each => each !== this.#current.get());
  }

  async watch<T>(step: string, work: () => Promise<T>): Promise<T> {
    const callback: Callback = { step };
    this.#running.add(callback);
    try {
      return await this.#current.run(callback, work);
    } catch (error) {
      if (callback.flushedByOther) this.#warnings.failedAfterFlush(step, callback.flushedByOther);
      throw error;
    } finally {
      this.#running.delete(callback);
    }
  }

  /** Call when a transactional step has rolled back. MikroORM still takes what it has flushed for written. */
  rolledBack(): void {
    const affected = [...this.#running].find(each => each.flushedByOther);
    if (affected !== undefined) this.#warnings.changedInParallel(affected.step);
  }

  #note(entity: object): void {
    if (isLoaded(entity) && !this.#origins.has(entity)) this.#origins.set(entity, this.#current.get());
  }

  #flushing(unitOfWork: UnitOfWork): void {
    if (!this.hasSibling) {
      return;
    }

    const owners = unitOfWork.getCollectionUpdates().map(({ owner }) => owner);
    for (const entity of [...unitOfWork.getChangeSets().map(each => each.entity), ...owners]) {
      const origin = this.#origins.get(entity);
      if (origin !== undefined && origin !== this.#current.get()) origin.flushedByOther ??= entity;
    }
  }
}
