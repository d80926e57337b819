import type { EntityManager } from '@mikro-orm/core';
import {
  Refused,
  type PlainStep,
  type StepMode,
  type StepTransaction,
  type Transactional,
} from '../../../core/contracts/step-environment.ts';
import type { StoresSteps } from '../../../core/contracts/step-store.ts';
import { listedName, type Checkpoint } from '../../../core/job/steps.ts';
import { BranchTenants } from '../branch-tenants.ts';
import type { ModeParts } from '../mode-parts.ts';
import { OnceChanges } from '../once-changes.ts';
import { StepEntities, type StepChanges } from './step-entities.ts';

/**
 * The mode of `defineJob({ steps })`, in which all steps share the handler's EntityManager. Released programs depend on
 * each of its rules, so it is frozen.
 *
 * It stores each `job.step()` no earlier than the entity changes that it has made, because a retry skips a stored step.
 * If they can't be flushed yet, the handler continues, and the checkpoint is deferred until a flush writes them.
 */
export class SharedSteps<Em extends EntityManager> implements StepMode<Em> {
  readonly #parts: ModeParts<Em>;
  readonly #tenants: BranchTenants;
  readonly #once: OnceChanges;
  readonly #entities: StepEntities<Em>;
  /** The listed names of the transactional steps that this attempt has skipped. */
  readonly #skipped = new Set<string>();
  #hasWarnedOfPage = false;
  #deferred: Checkpoint[] = [];
  /** The callbacks and transactions in progress, which a flush would catch halfway. */
  #working = 0;
  /** How often one of them has begun beside another. */
  #overlaps = 0;
  /** The checkpoints that wait for the only connection, while a transaction holds it. Its callback may await their steps. */
  #queued: Checkpoint[] | null = null;
  #hasUnfinishedStep = false;
  #flushFailure: { readonly error: unknown } | null = null;
  /** No step may begin meanwhile: MikroORM loses a change that is made during the entity's update. */
  #flushing: Promise<unknown> | null = null;

  constructor(parts: ModeParts<Em>) {
    this.#parts = parts;
    this.#tenants = new BranchTenants(parts);
    this.#once = new OnceChanges(parts);
    this.#entities = new StepEntities(parts);
    parts.em.getEventManager().registerSubscriber(this.#once.subscriber);
  }

  /** When the step ran, it also flushed what the handler had changed before it. Now the handler has done so again. */
  skipped(name: string): void {
    if (this.#skipped.has(listedName(name))) {
      return;
    }

    this.#skipped.add(listedName(name));
    if (this.#entities.changes() === 'earlier') {
      this.#parts.logger.warn(
        { event: 'repeated_changes', ...this.#parts.attempt.logFields, step: name },
        'a handler changed entities outside its steps, before a transactional step that an earlier attempt committed; ' +
          'the next flush may write those changes a second time, so move them into a step',
      );
    }
  }

  async step({ name, work, hasOwnAttempts, onUnflushed }: PlainStep): Promise<Checkpoint> {
    if (this.#deferred.length > 0) await this.#storeFlushed();
    while (this.#flushing !== null) await this.#flushing;

    const checkedWork = this.#tenants.beforeSharedStep(name, work);
    const overlaps = this.#overlaps;
    if (++this.#working > 1) this.#overlaps++;
    let step: Checkpoint | undefined;
    const runAndStore = async (returned: () => void) => {
      try {
        step = await this.#entities.siblingFlushes.watch(name, checkedWork);
      } catch (error) {
        if (onUnflushed && isOfStep(this.#entities.changes())) onUnflushed();
        throw error;
      }
      returned();
      this.#working--;
      const changes = this.#entities.changes();
      if (isOfStep(changes)) onUnflushed?.();
      // This warns even if nothing fails, so that the first test of a saga shows the risk.
      if (hasOwnAttempts && this.#overlaps > overlaps && isOfStep(changes)) {
        this.#entities.warnings.changedInParallel(name);
      }
      await this.#store(step, changes);
      return step;
    };
    const watched = () => this.#once.duringStep(name, [this.#parts.em], runAndStore);

    try {
      return await this.#entities.duringStep(name, watched, () => this.#warnOfLateFlush(name));
    } finally {
      if (step === undefined) {
        this.#working--;
        this.#hasUnfinishedStep = true;
      }
    }
  }

  transaction<T>(step: StepTransaction<Em, T>): Promise<T> {
    const work = this.#tenants.beforeSharedTransaction(step.name, step.work);

    return this.#aroundTransaction({ flushesHandler: !step.isPage }, storeDeferred =>
      this.#entities.transaction({
        ...step,
        work,
        onOutsideChange: () => this.#warnOfOutsideChange(step.name),
        checkpoint: async (store, result) => {
          step.signal.throwIfAborted();
          await storeDeferred(store);
          await step.checkpoint(store, result);
        },
      }),
    );
  }

  complete<T>(transactional: Transactional, work: (em: Em) => Promise<T>): Promise<T> {
    return this.#aroundTransaction({ flushesHandler: true }, storeDeferred =>
      transactional(
        em => this.#entities.beginCompleting(em as Em).then(() => work(em as Em)),
        // The outcome's own write finds out why the store refuses a step.
        store => storeDeferred(store as StoresSteps).catch(ignoreRefusal),
      ),
    );
  }

  beforeBranches(): void {
    this.#tenants.beforeBranches();
  }

  onceCallback<T>(key: string, work: () => Promise<T>): Promise<T> {
    return this.#once.duringCallback(key, work);
  }

  releaseConnections(): Promise<boolean> {
    return this.#entities.releaseConnections();
  }

  /** @param transaction calls `storeDeferred` after its flush */
  async #aroundTransaction<T>(
    { flushesHandler }: { readonly flushesHandler: boolean },
    transaction: (storeDeferred: (store: StoresSteps) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    if (this.#deferred.length > 0) await this.#storeFlushed();
    while (this.#flushing !== null) await this.#flushing;

    const steps = flushesHandler ? this.#deferred.splice(0) : [];
    const queued: Checkpoint[] = [];
    let included: Checkpoint[] = [];
    if (this.#parts.hasOneConnection) this.#queued = queued;
    if (++this.#working > 1) this.#overlaps++;
    try {
      const result = await transaction(store => this.#writeIn(store, [...steps, ...(included = [...queued])]));
      [...steps, ...queued.splice(0, included.length)].forEach(step =>
        this.#parts.attempt.checkpoints.progressed(step),
      );

      return result;
    } catch (error) {
      // After a rollback, the absence of changes no longer shows that they were written.
      this.#warnOfRepeat([...steps, ...this.#deferred.splice(0)]);
      throw error;
    } finally {
      this.#working--;
      this.#queued = null;
      await this.#write(queued);
    }
  }

  /** Call when the attempt ends. Stores the deferred steps, unless the next attempt is to repeat them. */
  async end(): Promise<void> {
    const { attempt } = this.#parts;
    const steps = this.#deferred.splice(0);
    const isUnflushed = this.#entities.end() || (steps.length > 0 && this.#entities.changes() !== 'none');
    if (isUnflushed && attempt.isInterrupted()) {
      return this.#warnOfRepeat(steps);
    }

    // Repeating a step after a wait of days could outlast its idempotency key, so this loss is reported instead.
    if (isUnflushed) {
      this.#warn(
        steps,
        'a handler ended or began to wait with unflushed changes to the entities of its steps, so those are lost',
      );
    }
    if (!attempt.isOver()) await this.#write(steps);
  }

  async #store(step: Checkpoint, changes: StepChanges): Promise<void> {
    if (changes === 'discarded') {
      return this.#warnOfRepeat([step]);
    }
    if (changes === 'rolled_back') {
      this.#warn(
        [step],
        'a step caught the error of a flush or transaction, so its remaining entity changes were not written',
      );
    }
    if (changes === 'none') {
      return this.#write([...(this.#working === 0 ? this.#deferred.splice(0) : []), step]);
    }
    if ((changes === 'earlier' || changes === 'rolled_back') && this.#deferred.length === 0) {
      return this.#write([step]);
    }

    this.#deferred.push(step);
    this.#parts.attempt.restartTimeout();
    if (changes === 'ready' && this.#working === 0 && !this.#hasUnfinishedStep) {
      const flushed = this.#flush();
      this.#flushing = Promise.allSettled([flushed]).then(() => (this.#flushing = null));
      await flushed;
    }
  }

  /** Stores the deferred steps if the handler has flushed their changes itself. */
  async #storeFlushed(): Promise<void> {
    if (this.#working === 0 && this.#entities.changes() === 'none') {
      await this.#write(this.#deferred.splice(0));
    }
  }

  async #flush(): Promise<void> {
    const { attempt } = this.#parts;
    const { checkpoints } = attempt;
    const steps = this.#deferred.splice(0);
    try {
      const checkpoint = (store: StoresSteps) => this.#writeIn(store, steps);
      this.#flushFailure = await this.#entities.flush({ signal: attempt.beginTransaction(), checkpoint });
      if (this.#flushFailure === null) {
        steps.forEach(step => checkpoints.progressed(step));
      } else {
        this.#deferred = steps;
      }
    } catch (error) {
      throw error instanceof Refused ? await checkpoints.refusalOf(error.step) : error;
    }
  }

  async #write(steps: readonly Checkpoint[]): Promise<void> {
    const { checkpoints } = this.#parts.attempt;
    for (const step of steps) {
      if (this.#queued !== null) this.#queued.push(step);
      else if (!(await checkpoints.write(step))) throw await checkpoints.refusalOf(step);
    }
  }

  async #writeIn(store: StoresSteps, steps: readonly Checkpoint[]): Promise<void> {
    for (const step of steps) {
      if (!(await this.#parts.attempt.checkpoints.writeIn(store.steps, step))) throw new Refused(step);
    }
  }

  #warnOfLateFlush(step: string): void {
    this.#parts.logger.warn(
      { event: 'repeated_changes', ...this.#parts.attempt.logFields, step },
      'a flush wrote the entity changes of a step that had thrown, so a retry of the step applies them again; ' +
        'change entities in `job.transactionalStep()`, and record a failure with `job.em.fork()`',
    );
  }

  #warnOfOutsideChange(name: string): void {
    if (!this.#hasWarnedOfPage) {
      this.#hasWarnedOfPage = true;
      this.#parts.logger.warn(
        { event: 'unflushed_work', ...this.#parts.attempt.logFields, steps: [name] },
        'a page changed an entity that was loaded outside it, and committed without that change, which a retry would ' +
          'lose; load the entities that a page changes in its callback',
      );
    }
  }

  #warnOfRepeat(steps: readonly Checkpoint[]): void {
    if (steps.length > 0) {
      this.#warn(
        steps,
        'an attempt ended before the entity changes of these steps were written, so the steps will run again',
      );
    }
  }

  #warn(steps: readonly Checkpoint[], message: string): void {
    const { logger, attempt } = this.#parts;
    logger.warn(
      {
        event: 'unflushed_work',
        ...attempt.logFields,
        steps: steps.map(({ name }) => name),
        ...this.#flushFailure,
      },
      `${message}; change entities in \`job.transactionalStep()\``,
    );
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof Refused)) throw error;
}

function isOfStep(changes: StepChanges): boolean {
  return changes === 'ready' || changes === 'unready';
}
