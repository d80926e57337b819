import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import type { StoresSteps } from '../../core/contracts/step-store.ts';
import { checkedStepName } from '../../core/job/steps/step-definition.ts';
import type { Checkpoint } from '../../core/job/steps/step.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { Checkpoints } from './checkpoints.ts';
import { outsideStepError, StagedMembers } from './staged-members.ts';
import type { StepHistory } from './step-history.ts';
import type { SteppedAttempt, StepParts } from './step-parts.ts';
import type { StepCall, StepSequence, Suspension } from './step-sequence.ts';

/** What the steps of one attempt share. */
export interface AttemptParts extends StepParts {
  readonly run: SteppedAttempt;
  readonly lazy: LazyEm<unknown>;
  readonly sequence: StepSequence;
  readonly history: StepHistory;
  readonly checkpoints: Checkpoints;
}

/** Rolls back the transaction of a step that the store refused. The reason is read afterwards. */
class Refused extends Error {
  readonly step: Checkpoint;

  constructor(step: Checkpoint) {
    super(`The step "${step.name}" could not be stored.`);
    this.step = step;
  }
}

/** Commits the writes of a step or page together with its checkpoint. */
export class StepTransactions {
  readonly #parts: AttemptParts;
  #lastTurn: Promise<unknown> = Promise.resolve();
  #open: { readonly call: StepCall | undefined; readonly members: StagedMembers } | null = null;

  constructor(parts: AttemptParts) {
    this.#parts = parts;
  }

  /**
   * Runs one transactional step or iteration at a time, in the order of the calls, because they share the attempt's one
   * connection. A callback may await an earlier step, so that must not need the connection any more.
   */
  inTurn<T>(transactions: () => Promise<T>): Promise<T | Suspension> {
    const { sequence, environment } = this.#parts;
    const earlier = environment.hasOneConnection ? sequence.earlierCalls : [];
    const turn = Promise.allSettled([this.#lastTurn, ...earlier]);
    const result = turn.then(async () => (await sequence.beforeWork()) ?? transactions());
    // Fail here, before the next turn begins.
    this.#lastTurn = result.catch((error: unknown) => sequence.fail(error));

    return result;
  }

  /** Call in a turn. @param work returns the step to store */
  async commit(
    { name, kind }: Pick<Checkpoint, 'name' | 'kind'>,
    work: (em: unknown) => Promise<Checkpoint>,
  ): Promise<Checkpoint> {
    const { run, lazy, environment, sequence, history, checkpoints } = this.#parts;
    const signal = run.beginTransaction();
    let batches: readonly Checkpoint[] = [];

    try {
      const { step } = await environment.stepTransaction(lazy.em, {
        name,
        isPage: kind === 'cursor',
        hasParallelStep: () => sequence.hasPlainStep,
        signal,
        work: em => this.#work(em, work),
        checkpoint: async (store, { step, members }) => {
          signal.throwIfAborted();
          batches = await this.#write(store, step, members);
        },
      });
      batches.forEach(batch => history.record(batch));
      checkpoints.progressed(step);

      return step;
    } catch (error) {
      // After an abort, the error of the cancelled statement is only a symptom.
      signal.throwIfAborted();
      throw error instanceof Refused ? await checkpoints.refusalOf(error.step) : error;
    }
  }

  /** Implements `job.stageBatch()`. An error fails the attempt and rolls back the step, even if it is caught. */
  stageBatch(em: unknown, name: string, submissions: readonly Submission[]): Promise<string[]> {
    const { sequence } = this.#parts;
    const open = this.#open?.call === sequence.enclosing ? this.#open : null;
    const stage = async () => {
      checkedStepName('name', name);
      if (open === null) throw outsideStepError(name);
      return open.members.stage(em, name, submissions);
    };

    const result = stage();
    result.catch((error: unknown) => sequence.fail(error));
    open?.members.track(result);

    return result;
  }

  async #work(em: unknown, work: (em: unknown) => Promise<Checkpoint>) {
    const { run, sequence, history } = this.#parts;
    const members = new StagedMembers(run.ref, em, history, this.#parts);
    this.#open = { call: sequence.enclosing, members };

    const step = await work(em).finally(() => (this.#open = null));
    await members.staged();

    return { step, members };
  }

  /** @returns the batches that were written too */
  async #write({ steps }: StoresSteps, step: Checkpoint, members: StagedMembers): Promise<Checkpoint[]> {
    const { run, checkpoints } = this.#parts;
    const batches = await members.add(steps);

    for (const batch of batches) {
      if (!(await steps.checkpoint(run.ref, batch, 'open'))) throw new Refused(batch);
    }
    if (!(await checkpoints.writeIn(steps, step))) throw new Refused(step);

    return batches;
  }
}
