import type { StepEntities } from '../../core/contracts/step-environment.ts';
import type { StoresSteps } from '../../core/contracts/step-store.ts';
import { attemptFields } from '../../core/events/events.ts';
import type { Checkpoint } from '../../core/job/steps.ts';
import { Refused, type Checkpoints } from './checkpoints.ts';
import type { SteppedAttempt, StepParts } from './step-parts.ts';
import type { StepSequence } from './step-sequence.ts';

interface PlainStepParts extends Pick<StepParts, 'clock' | 'logger' | 'environment'> {
  readonly run: SteppedAttempt;
  readonly sequence: StepSequence;
  readonly checkpoints: Checkpoints;
  readonly entities: StepEntities<unknown>;
}

/**
 * Stores each `job.step()` no earlier than the entity changes that it has made, because a retry skips a stored step.
 * If they can't be flushed yet, the handler continues, and the checkpoint is deferred until a flush writes them.
 */
export class PlainSteps {
  readonly #parts: PlainStepParts;
  #deferred: Checkpoint[] = [];
  /** The callbacks and transactions in progress, which a flush would catch halfway. */
  #working = 0;
  /** The checkpoints that wait for the only connection, while a transaction holds it. Its callback may await their steps. */
  #queued: Checkpoint[] | null = null;
  #hasUnfinishedStep = false;
  #flushFailure: { readonly error: unknown } | null = null;
  /** No step may begin meanwhile: MikroORM loses a change that is made during the entity's update. */
  #flushing: Promise<unknown> | null = null;

  constructor(parts: PlainStepParts) {
    this.#parts = parts;
  }

  async run(name: string, work: () => Promise<Checkpoint>): Promise<Checkpoint> {
    if (this.#deferred.length > 0) await this.#storeFlushed();
    while (this.#flushing !== null) await this.#flushing;

    this.#working++;
    let step: Checkpoint | undefined;
    const runAndStore = async () => {
      step = await work();
      this.#working--;
      await this.#store(step);
      return step;
    };

    try {
      return await this.#parts.entities.duringStep(name, runAndStore, () => this.#warnOfLateFlush(name));
    } finally {
      if (step === undefined) {
        this.#working--;
        this.#hasUnfinishedStep = true;
      }
    }
  }

  /** @param transaction calls `storeDeferred` after its flush */
  async aroundTransaction<T>(
    { flushesHandler }: { readonly flushesHandler: boolean },
    transaction: (storeDeferred: (store: StoresSteps) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    if (this.#deferred.length > 0) await this.#storeFlushed();
    while (this.#flushing !== null) await this.#flushing;

    const steps = flushesHandler ? this.#deferred.splice(0) : [];
    const queued: Checkpoint[] = [];
    let included: Checkpoint[] = [];
    if (this.#parts.environment.hasOneConnection) this.#queued = queued;
    this.#working++;
    try {
      const result = await transaction(store => this.#writeIn(store, [...steps, ...(included = [...queued])]));
      [...steps, ...queued.splice(0, included.length)].forEach(step => this.#parts.checkpoints.progressed(step));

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
    const { run, sequence, entities } = this.#parts;
    const isInterrupted = sequence.hasFailed || sequence.suspension?.reason === 'interruption';
    const steps = this.#deferred.splice(0);
    const isUnflushed = entities.end() || (steps.length > 0 && entities.changes() !== 'none');
    if (isUnflushed && isInterrupted) {
      return this.#warnOfRepeat(steps);
    }

    // Repeating a step after a wait of days could outlast its idempotency key, so this loss is reported instead.
    if (isUnflushed) {
      this.#warn(
        steps,
        'a handler ended or began to wait with unflushed changes to the entities of its steps, so those are lost',
      );
    }
    if (!run.isOver) await this.#write(steps);
  }

  async #store(step: Checkpoint): Promise<void> {
    const { entities, run, clock } = this.#parts;
    const changes = entities.changes();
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
    run.stepped(clock.now());
    if (changes === 'ready' && this.#working === 0 && !this.#hasUnfinishedStep) {
      const flushed = this.#flush();
      this.#flushing = Promise.allSettled([flushed]).then(() => (this.#flushing = null));
      await flushed;
    }
  }

  /** Stores the deferred steps if the handler has flushed their changes itself. */
  async #storeFlushed(): Promise<void> {
    if (this.#working === 0 && this.#parts.entities.changes() === 'none') {
      await this.#write(this.#deferred.splice(0));
    }
  }

  async #flush(): Promise<void> {
    const { entities, checkpoints, run } = this.#parts;
    const steps = this.#deferred.splice(0);
    try {
      const checkpoint = (store: StoresSteps) => this.#writeIn(store, steps);
      this.#flushFailure = await entities.flush({ signal: run.beginTransaction(), checkpoint });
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
    const { checkpoints } = this.#parts;
    for (const step of steps) {
      if (this.#queued !== null) this.#queued.push(step);
      else if (!(await checkpoints.write(step))) throw await checkpoints.refusalOf(step);
    }
  }

  async #writeIn(store: StoresSteps, steps: readonly Checkpoint[]): Promise<void> {
    for (const step of steps) {
      if (!(await this.#parts.checkpoints.writeIn(store.steps, step))) throw new Refused(step);
    }
  }

  #warnOfLateFlush(step: string): void {
    this.#parts.logger.warn(
      { event: 'repeated_changes', ...attemptFields(this.#parts.run.attempt), step },
      'a flush wrote the entity changes of a step that had thrown, so a retry of the step applies them again; ' +
        'change entities in `job.transactionalStep()`, and record a failure with `job.em.fork()`',
    );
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
    const { logger, run } = this.#parts;
    logger.warn(
      {
        event: 'unflushed_work',
        ...attemptFields(run.attempt),
        steps: steps.map(({ name }) => name),
        ...this.#flushFailure,
      },
      `${message}; change entities in \`job.transactionalStep()\``,
    );
  }
}
