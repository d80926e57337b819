import { helper, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { PendingChanges } from '../handlers/pending-changes.ts';
import { entitiesOf } from '../transactions/state/entity-graph.ts';
import type { AttemptParts } from './attempt-parts.ts';

type Parts = Pick<AttemptParts<EntityManager>, 'attempt' | 'logger'>;

interface WatchedStep {
  readonly name: string;
  readonly ems: readonly EntityManager[];
  readonly calls: ChangingCall[];
  comparedEntities: number;
  phase: 'working' | 'committing' | 'stored' | 'failed';
}

/** A `job.once()` whose callback has left unflushed changes in `em`. */
interface ChangingCall {
  readonly key: string;
  readonly entity: string;
  readonly em: EntityManager;
  flush?: { readonly transaction: unknown } | undefined;
}

/**
 * The check ends when the calls of a step have compared this many entities. Each call compares all entities of its step,
 * so a loop with one call per entity would take quadratic time.
 */
const maxComparedEntities = 20_000;

/**
 * Reports entity changes in the callback of `job.once()`: if the step fails, they are discarded, and its retry skips the
 * callback. A flush is no remedy, because it would also write the changes that the retry repeats.
 *
 * Such changes log `unflushed_work` as a warning, and again as an error if the step then fails. Changes that concurrent
 * code makes while a callback runs are reported too.
 */
export class OnceChanges {
  readonly #parts: Parts;
  readonly #step = new AsyncVariable<WatchedStep>();
  #hasWarned = false;

  /** Register it for the EntityManagers that `duringStep` gets. */
  readonly subscriber: EventSubscriber = {
    afterFlush: ({ em }) => {
      const step = this.#step.get();
      for (const call of step?.phase === 'working' ? step.calls : []) {
        if (em === call.em.getContext(false)) call.flush ??= { transaction: em.getTransactionContext() };
      }
    },
    afterTransactionRollback: ({ transaction }) => {
      for (const call of this.#step.get()?.calls ?? []) {
        if (call.flush?.transaction === transaction) call.flush = undefined;
      }
    },
  };

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** @param run runs and stores a plain step, and calls `returned` in between */
  async duringStep<T>(
    name: string,
    ems: readonly EntityManager[],
    run: (returned: () => void) => Promise<T>,
  ): Promise<T> {
    const step: WatchedStep = { name, ems, calls: [], comparedEntities: 0, phase: 'working' };
    try {
      const result = await this.#step.run(step, () => run(() => (step.phase = 'committing')));
      step.phase = 'stored';
      return result;
    } catch (error) {
      step.phase = 'failed';
      this.#logLost(step);
      throw error;
    }
  }

  async duringCallback<T>(key: string, work: () => Promise<T>): Promise<T> {
    const step = this.#step.get();
    if (step === undefined || step.phase === 'stored' || step.comparedEntities > maxComparedEntities) return work();

    const before = step.ems.map(em => new PendingChanges(em));
    for (const em of step.ems) {
      step.comparedEntities += entitiesOf(em).length + em.getUnitOfWork(false).getPersistStack().size;
    }

    const value = await work();
    step.ems.forEach((em, index) => {
      const [entity] = new PendingChanges(em).since(before[index]);
      if (entity !== undefined) this.#add(step, { key, entity: helper(entity).__meta.className, em });
    });

    return value;
  }

  #add(step: WatchedStep, call: ChangingCall): void {
    step.calls.push(call);
    // In a `Promise.all()`, a callback can outlast its step.
    if (step.phase === 'failed') return this.#logLost(step);
    if (this.#hasWarned) return;

    this.#hasWarned = true;
    this.#parts.logger.warn(
      this.#fieldsOf(step, call),
      'the callback of `job.once()` left unflushed entity changes, which are lost if its step fails; ' +
        'change entities after `job.once()` has returned, or flush in the callback',
    );
  }

  #logLost(step: WatchedStep): void {
    for (const call of step.calls.splice(0).filter(({ flush }) => flush === undefined)) {
      this.#parts.logger.error(
        this.#fieldsOf(step, call),
        'a step failed with unflushed entity changes from the callback of `job.once()`; a retry skips that ' +
          'callback, so check the rows that it changes',
      );
    }
  }

  #fieldsOf({ name }: WatchedStep, { key, entity }: ChangingCall) {
    return { event: 'unflushed_work', ...this.#parts.attempt.logFields, step: name, key, entity };
  }
}
