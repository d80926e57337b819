import { helper, TransactionContext, type EntityManager, type EntityProperty } from '@mikro-orm/core';
import type { PlainStep, StepMode, StepTransaction, Transactional } from '../../core/contracts/step-environment.ts';
import { StepError, type Checkpoint } from '../../core/job/steps.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { changedIn, collectionAtRisk, hasUnflushed, removedIn } from '../handlers/pending-changes.ts';
import { rawValues } from '../transactions/settled-transaction.ts';
import { HeldConnections } from '../patches/held-connections.ts';
import { beforeManyToManyLoad } from '../patches/many-to-many-loads.ts';
import { entitiesOf } from '../transactions/state/entity-graph.ts';
import { collectionFields } from './dropped-changes.ts';
import { currentEms, type AttemptParts } from './attempt-parts.ts';
import { CaughtRollbacks } from './caught-rollbacks.ts';
import { EntityOwners } from './entity-owners.ts';
import { hasHiddenChanges } from './hidden-changes.ts';
import { ParallelWrites } from './parallel-writes.ts';
import * as refusals from './refusals.ts';
import { StepCommits } from './step-commits.ts';
import { StepScope, watchTransactions } from './step-scope.ts';
import { ownSubscriber, type OwnSubscriber } from '../transactions/state/own-subscribers.ts';

const warnings = {
  droppedChanges: {
    event: 'unflushed_work',
    message:
      'a many-to-many relation was loaded while one of its collections had unflushed changes, which MikroORM can ' +
      'drop; load its collections before you change one, or flush before the load',
  },
  rolledBack: {
    event: 'unflushed_work',
    message:
      'a step caught the error of a flush or transaction, so the entity changes that were rolled back stay unwritten; ' +
      'if that is intended, call `job.em.clear()` after the error',
  },
  otherFork: {
    event: 'unflushed_work',
    message:
      "a step ended with unflushed changes in an EntityManager that isn't its own, so they did not commit with its " +
      'checkpoint; use `job.em` or the global EntityManager, or flush that fork',
  },
} as const;

/** Bounds the memory of a step that forks in a loop. */
const maxOtherForks = 4;

/**
 * Runs each step, page and final transaction of a workflow in its own fork and request context, so that it finds
 * the same empty identity map whether or not the attempt was resumed.
 */
export class ForkedSteps<Em extends EntityManager> implements StepMode<Em> {
  readonly #parts: AttemptParts<Em>;
  readonly #scope = new AsyncVariable<StepScope>();
  /** The EntityManagers of the handler and branches around the current branch. */
  readonly #enclosing = new AsyncVariable<readonly EntityManager[]>();
  /** EntityManagers with entities that another branch, or the handler, can change but not flush. */
  readonly #outOfReach = new Set<EntityManager>();
  readonly #owners: EntityOwners;
  readonly #parallelWrites = new ParallelWrites();
  readonly #commits: StepCommits<Em>;
  readonly #connections: HeldConnections;
  readonly #hasOpenTransaction: () => boolean;
  readonly #warned = new Set<keyof typeof warnings>();
  /** Only the first refusal is reported: later checks find the same change again, and know less about it. */
  #refusal: StepError | undefined;

  readonly #subscriber: OwnSubscriber = {
    [ownSubscriber]: true,
    onInit: ({ em, entity }) => this.#created(em, entity as object),
    beforeFlush: flush => this.#scope.get()?.beforeFlush(flush),
    onFlush: flush => {
      const scope = this.#scope.get();
      scope?.onFlush(flush);
      this.#refuse(this.#owners.checkFlush(scope?.owner ?? this.#owners.outside, flush.uow));
      this.#refuse(scope && this.#parallelWrites.checkFlush(scope.owner, flush.uow, flush.em.getTransactionContext()));
    },
    afterFlush: flush => this.#scope.get()?.afterFlush(flush),
    beforeTransactionStart: ({ em }) => this.#scope.get()?.rollbacks?.started(em),
    afterTransactionRollback: ({ em, transaction }) => {
      const scope = this.#scope.get();
      if (scope === undefined) return;

      scope.hookEntities.rolledBack(transaction as object);
      scope.rollbacks?.rolledBack(em);
      this.#parallelWrites.rolledBack(scope.owner, transaction);
    },
  };

  /** Call in the handler's request context. */
  constructor(parts: AttemptParts<Em>) {
    this.#parts = parts;
    this.#owners = new EntityOwners(parts.em);
    this.#commits = new StepCommits(parts);
    this.#connections = new HeldConnections(parts.em);
    this.#hasOpenTransaction = watchTransactions([parts.em]);
    this.#subscribe(parts.em);
  }

  /** Even an entity that is only read would be outdated after a step has changed its row, but current after a retry. */
  beforeCall(name: string): void {
    for (const em of new Set([this.#parts.em, ...(this.#enclosing.get() ?? []), ...currentEms(this.#parts)])) {
      const entity = firstHeld(em);
      this.#refuse(entity && refusals.heldOutsideSteps(name, entity));
    }
  }

  step(step: PlainStep): Promise<Checkpoint> {
    return this.#inScope(step.name, (scope, check) => this.#runAndStore(scope, step, check));
  }

  transaction<T>(step: StepTransaction<Em, T>): Promise<T> {
    return this.#inScope(step.name, ({ em }, check) => this.#commits.transaction(em, step, check));
  }

  async complete<T>(transactional: Transactional, work: (em: Em) => Promise<T>): Promise<T> {
    // `transactional` refuses to run in the handler's own transaction, which a new context would hide.
    if (this.#hasOpenTransaction()) return transactional(em => work(em as Em));

    this.beforeCall(refusals.finalTransaction);
    return this.#inScope(refusals.finalTransaction, (_, check) =>
      transactional(
        em => work(em as Em),
        async () => {
          check();
          this.#refuseUnflushed(this.#outOfReach, refusals.changedAcrossBranches);
        },
      ),
    );
  }

  /** Gives a branch its own forks, so that the tenant that it selects reaches no other. */
  async branch<T>(work: () => Promise<T>): Promise<T> {
    if (this.#hasOpenTransaction()) this.#refuse(refusals.branchInTransaction());

    const parents = currentEms(this.#parts);
    const inForks = async () => {
      const forks = currentEms(this.#parts);
      const hasOpenTransaction = watchTransactions(forks);
      const value = await work();
      if (hasOpenTransaction()) this.#refuse(refusals.leftOpen(undefined));
      this.#refuseUnflushed(forks, refusals.unflushedInBranch);
      this.#keepWatching(forks);

      return value;
    };

    this.#keepWatching(parents);
    return this.#enclosing.run([...(this.#enclosing.get() ?? []), ...parents], () =>
      this.#parts.inForks(parents[0] as Em, parents.slice(1), inForks),
    );
  }

  releaseConnections(): Promise<boolean> {
    return this.#connections.release();
  }

  async end(): Promise<void> {
    this.#refuse(this.#owners.checkEnded());
    if (this.#parts.attempt.isInterrupted()) return;
    if (this.#hasOpenTransaction()) this.#refuse(refusals.leftOpen(undefined));

    this.#refuseUnflushed(this.#outOfReach, refusals.changedAcrossBranches);
    this.#refuseUnflushed(currentEms(this.#parts), refusals.unflushedOutsideSteps);
  }

  #keepWatching(ems: readonly EntityManager[]): void {
    for (const em of ems.filter(firstHeld)) this.#outOfReach.add(em);
  }

  #refuseUnflushed(ems: Iterable<EntityManager>, refusal: (entity: object) => StepError): void {
    for (const em of ems) {
      const entity = firstUnflushed(em);
      this.#refuse(entity && refusal(entity));
    }
  }

  async #runAndStore(scope: StepScope<Em>, plain: PlainStep, check: () => void) {
    const { name, work, onUnflushed } = plain;
    const rollbacks = (scope.rollbacks = new CaughtRollbacks(scope.em));
    const step = await work().catch((error: unknown) => {
      // The executor's error for an open transaction would be retried, and repeat the callback's effect each time.
      if (error instanceof StepError && scope.hasOpenTransaction()) this.#refuse(refusals.leftOpen(name));
      if (onUnflushed && firstUnflushed(scope.em)) onUnflushed();
      throw error;
    });
    scope.rollbacks = undefined;
    scope.hasReturned = true;
    if (scope.hasOpenTransaction() || scope.isFlushing) this.#refuse(refusals.leftOpen(name));
    scope.forgetDeleted();

    if (this.#hasChanges(scope, rollbacks)) {
      onUnflushed?.();
      await this.#commits.commit(scope.em, step, check);
    } else {
      check();
      await this.#commits.store(step);
    }
    return step;
  }

  /** @param work calls `check` after its last flush, and before its checkpoint */
  #inScope<T>(name: string, work: (scope: StepScope<Em>, check: () => void) => Promise<T>): Promise<T> {
    const [parent, ...otherParents] = currentEms(this.#parts).map(em => this.#observed(em));

    return this.#parts.inForks(parent as Em, otherParents, async () => {
      const [em, ...others] = currentEms(this.#parts);
      const scope = new StepScope(name, em as Em, others);
      const checkForeign = this.#owners.watchDuring(name);
      const check = () => this.#refuse(scope.refusal ?? checkForeign() ?? this.#checkUnwritten(scope));
      const stopListening = beforeManyToManyLoad(scope.em, relation => this.#warnOfManyToMany(scope, relation));

      this.#parallelWrites.began(scope.owner);
      try {
        return await this.#scope.run(scope, () => work(scope, check));
      } catch (error) {
        // Before the error is stored as the step's own failure, for which a saga would compensate.
        this.#refuse(this.#owners.checkEnded(name));
        throw error;
      } finally {
        stopListening();
        this.#parallelWrites.ended(scope.owner);
        this.#owners.ended(scope.owner, [scope.em, ...others]);
      }
    });
  }

  /**
   * Returns `em`, or a fork of it, with the subscribers that follow steps. The handler's event manager has them already. Any other
   * may be shared with the whole application, so it is cloned first.
   */
  #observed(em: EntityManager): EntityManager {
    return em.getEventManager() === this.#parts.em.getEventManager()
      ? em
      : this.#subscribe(em.fork({ cloneEventManager: true, keepTransactionContext: true }));
  }

  #subscribe(em: EntityManager): EntityManager {
    em.getEventManager().registerSubscriber(rawValues);
    em.getEventManager().registerSubscriber(this.#subscriber);

    return em;
  }

  #hasChanges({ name, em, mayHideChanges }: StepScope, rollbacks: CaughtRollbacks): boolean {
    const leftOver = rollbacks.leftOver();
    if (leftOver === undefined) {
      return firstHeld(em) !== undefined && (mayHideChanges || hasUnflushed(em) || hasHiddenChanges(em));
    }

    if (leftOver.isMixed || hasHiddenChanges(em)) this.#refuse(refusals.changedBesideRolledBack(name, leftOver.entity));
    this.#warn('rolledBack', { step: name, entity: classOf(leftOver.entity) });
    return false;
  }

  #checkUnwritten({ name, others, otherForks, hookEntities }: StepScope): StepError | undefined {
    const dropped = hookEntities.takeDropped();
    if (dropped !== undefined) return refusals.droppedByHook(name, dropped);

    // Only a warning, because work that outlives the step may still flush that fork.
    const ofOtherFork = otherForks.map(firstUnflushed).find(Boolean);
    if (ofOtherFork !== undefined) this.#warn('otherFork', { step: name, entity: classOf(ofOtherFork) });

    const ofOtherOrm = others.map(firstUnflushed).find(Boolean);
    return ofOtherOrm && refusals.unflushedInOtherOrm(name, ofOtherOrm);
  }

  #created(em: EntityManager, entity: object): void {
    const scope = this.#scope.get();
    this.#owners.claim(scope?.owner ?? this.#owners.outside, entity);
    if (scope === undefined || em === scope.em || scope.others.includes(em)) return;
    // A transaction flushes its EntityManager itself.
    if (em.isInTransaction() && em === TransactionContext.getEntityManager(em.name)) return;

    if (!scope.otherForks.includes(em) && scope.otherForks.push(em) > maxOtherForks) scope.otherForks.shift();
  }

  #warnOfManyToMany(scope: StepScope, relation: EntityProperty): void {
    const collection = scope.mayHideChanges ? undefined : collectionAtRisk(scope.em.getContext(false), relation);
    if (collection === undefined) return;

    scope.mayHideChanges = true;
    this.#warn('droppedChanges', { step: scope.name, ...collectionFields(collection) });
  }

  /** Logs each kind once per attempt. */
  #warn(kind: keyof typeof warnings, fields: object): void {
    if (!this.#warned.has(kind)) {
      const { event, message } = warnings[kind];
      this.#warned.add(kind);
      this.#parts.logger.warn({ event, ...this.#parts.attempt.logFields, ...fields }, message);
    }
  }

  /** Fails the job even if the step catches the error. */
  #refuse(error: StepError | undefined): void {
    if (error === undefined) return;

    const scope = this.#scope.get();
    if (scope !== undefined) scope.refusal ??= error;
    throw this.#parts.attempt.fail((this.#refusal ??= error));
  }
}

function firstHeld(em: EntityManager): object | undefined {
  const unitOfWork = em.getUnitOfWork(false);
  const stacks = [unitOfWork.getPersistStack(), unitOfWork.getRemoveStack(), unitOfWork.getOrphanRemoveStack()];
  const [entity] = stacks.find(stack => stack.size > 0) ?? entitiesOf(em);

  return entity;
}

function firstUnflushed(em: EntityManager): object | undefined {
  return removedIn(em)[0] ?? changedIn(em)[0];
}

function classOf(entity: object): string {
  return helper(entity).__meta.className;
}
