import type { EntityManager, FlushEventArgs } from '@mikro-orm/core';
import type { StepError } from '../../core/job/steps.ts';
import { forgetDeleted, unschedule } from '../patches/entity-state.ts';
import { deletedBy } from '../transactions/state/entity-graph.ts';
import { HookEntities } from './dropped-changes.ts';
import type { CaughtRollbacks } from './caught-rollbacks.ts';
import { Owner } from './entity-owners.ts';
import { leftOpen } from './refusals.ts';

/** Bounds the memory of a step that deletes and flushes in a loop. */
const maxDeleted = 10_000;

/** The state of one running step, page or final transaction. */
export class StepScope<Em extends EntityManager = EntityManager> {
  readonly name: string;
  /** Its fork of the jobs' ORM. */
  readonly em: Em;
  /** Its forks of the ORMs in the `context` option. */
  readonly others: readonly EntityManager[];
  /** The latest forks of the application into which it has loaded entities. */
  readonly otherForks: EntityManager[] = [];
  readonly owner: Owner;
  readonly hasOpenTransaction: () => boolean;
  readonly hookEntities = new HookEntities();
  /** Set while the callback of a plain step runs. */
  rollbacks: CaughtRollbacks | undefined;
  /** Keeps the step from being stored, even if its callback has caught the error. */
  refusal: StepError | undefined;
  /** A load may have marked a changed many-to-many collection as clean. A flush can still write its inverse side. */
  mayHideChanges = false;
  /** Whether the callback of a plain step has returned. */
  hasReturned = false;
  #isFlushUnfinished = false;
  #deleted: object[] = [];

  constructor(name: string, em: Em, others: readonly EntityManager[]) {
    this.name = name;
    this.em = em;
    this.others = others;
    this.owner = new Owner(name);
    this.hasOpenTransaction = watchTransactions([em, ...others]);
  }

  /** No event announces a failed flush, but it leaves no change sets. */
  get isFlushing(): boolean {
    const unitOfWork = this.em.getUnitOfWork(false);
    return this.#isFlushUnfinished && unitOfWork.getChangeSets().length + unitOfWork.getCollectionUpdates().length > 0;
  }

  beforeFlush({ em }: FlushEventArgs): void {
    if (this.#deleted.length > 0 && this.#isOwn(em)) forgetDeleted(em, this.#deleted);
  }

  /** A flush beside the step's commit would write the same changes. It doesn't throw, because nobody awaits it. */
  onFlush({ em }: FlushEventArgs): void {
    if (em !== this.em) return;

    this.#isFlushUnfinished = true;
    if (this.hasReturned && this.isFlushing) this.refusal ??= leftOpen(this.name);
  }

  afterFlush({ em, uow }: FlushEventArgs): void {
    if (!this.#isOwn(em)) return;

    const deleted = deletedBy(uow);
    this.hookEntities.flushed(em);
    if (em === this.em) {
      this.#isFlushUnfinished = false;
      this.rollbacks?.flushed();
    }
    unschedule(this.em, deleted);
    this.#deleted = this.#deleted.concat(deleted);
    if (this.#deleted.length > maxDeleted) this.forgetDeleted(em);
  }

  /** Without this, the commit that the library adds to a step would insert what the step's own flush has deleted. */
  forgetDeleted(em: EntityManager = this.em): void {
    if (this.#deleted.length > 0) forgetDeleted(em, this.#deleted.splice(0));
  }

  #isOwn(em: EntityManager): boolean {
    return em === this.em || em === this.em.getContext(false);
  }
}

/** Returns whether one of `ems` is in a transaction that began after this call. A test's transaction began before. */
export function watchTransactions(ems: readonly EntityManager[]): () => boolean {
  const before = ems.map(em => em.getTransactionContext<unknown>());
  return () => ems.some((em, index) => em.isInTransaction() && em.getTransactionContext() !== before[index]);
}
