import type { EntityManager } from '@mikro-orm/core';
import { CommitFailed, Refused, type StepTransaction } from '../../core/contracts/step-environment.ts';
import { isPermanentStepError, type Checkpoint } from '../../core/job/steps.ts';
import { takeOverRemovals } from '../handlers/inherited-removals.ts';
import { isNew } from '../transactions/state/entity-graph.ts';
import type { AttemptParts } from './attempt-parts.ts';
import { ConnectionTurns } from './connection-turns.ts';
import { persistedDetached } from './hidden-changes.ts';

/** Writes the checkpoints of steps with their changes. Each `check` runs after the flush, and may throw. */
export class StepCommits<Em extends EntityManager> {
  readonly #parts: AttemptParts<Em>;
  readonly #turns: ConnectionTurns;
  /** Checkpoints for the transaction that holds the only connection. Its callback may be awaiting their steps. */
  readonly #joined: Checkpoint[] = [];

  constructor(parts: AttemptParts<Em>) {
    this.#parts = parts;
    this.#turns = new ConnectionTurns(parts.hasOneConnection ? null : parts.em.getDriver());
  }

  async transaction<T>(em: Em, step: StepTransaction<Em, T>, check: () => void): Promise<T> {
    const { checkpoints } = this.#parts.attempt;
    let included = 0;
    const checkpoint: typeof step.checkpoint = async (store, result) => {
      check();
      for (const joined of this.#joined) {
        if (!(await checkpoints.writeIn(store.steps, joined))) throw new Refused(joined);
        included++;
      }
      await step.checkpoint(store, result);
    };

    try {
      const result = await this.#turns.transaction(() => this.#parts.transact(em, { ...step, checkpoint }));
      this.#joined.splice(0, included).forEach(joined => checkpoints.progressed(joined));

      return result;
    } finally {
      for (const joined of this.#joined.splice(0)) await this.store(joined);
    }
  }

  /** Stores a plain step that has no unflushed changes, with one statement. */
  store(step: Checkpoint): Promise<void> {
    const { attempt, hasOneConnection } = this.#parts;
    const write = async () => {
      if (!(await attempt.checkpoints.write(step))) throw await attempt.checkpoints.refusalOf(step);
    };

    return hasOneConnection ? this.#turns.commit(write, () => void this.#joined.push(step)) : write();
  }

  /** Commits the unflushed changes of a plain step with its checkpoint. */
  async commit(em: Em, step: Checkpoint, check: () => void): Promise<void> {
    const { attempt, transact } = this.#parts;
    const { checkpoints } = attempt;
    const signal = attempt.beginTransaction();
    let hasBegun = false;

    const commit = () =>
      transact<void>(em, {
        signal,
        work: async transaction => {
          hasBegun = true;
          // In MikroORM 6, a transaction takes over only the identity map, which lacks new entities without a key.
          transaction.persist([...em.getUnitOfWork(false).getPersistStack()].filter(isNew));
          transaction.persist(persistedDetached(em));
          takeOverRemovals(em, transaction);
        },
        checkpoint: async ({ steps }) => {
          signal.throwIfAborted();
          check();
          if (!(await checkpoints.writeIn(steps, step))) throw new Refused(step);
        },
      });
    // An outage is waited out, so that the callback needn't run again. A flush can't be repeated: it alters the entities.
    const keepIfBegun = (error: unknown) => {
      if (!hasBegun) throw error;
      return { error };
    };

    const failure = await this.#turns.commit(() => checkpoints.persistently(() => commit().catch(keepIfBegun)));
    if (!failure) {
      return checkpoints.progressed(step);
    }

    const { error } = failure;
    if (error instanceof Refused) throw await checkpoints.refusalOf(step);
    if (isPermanentStepError(error)) throw error;
    // After an abort, the error of the cancelled statement is only a symptom.
    signal.throwIfAborted();
    throw new CommitFailed('The commit of a step failed.', { cause: error });
  }
}
