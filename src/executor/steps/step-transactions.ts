import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import { Refused, type StepMode } from '../../core/contracts/step-environment.ts';
import type { StoresSteps } from '../../core/contracts/step-store.ts';
import type { Checkpoint } from '../../core/job/steps.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { Checkpoints } from './checkpoints.ts';
import { outsideStepError, StagedMembers } from './staged-members.ts';
import type { StepCall } from './step-calls.ts';
import { checkCalledName, type StepHistory } from './step-history.ts';
import type { SteppedAttempt, StepParts } from './step-parts.ts';
import type { StepSequence, Suspension } from './step-sequence.ts';

/** What the steps of one attempt share. */
export interface AttemptParts extends StepParts {
  readonly run: SteppedAttempt;
  readonly lazy: LazyEm<unknown>;
  readonly sequence: StepSequence;
  readonly history: StepHistory;
  readonly checkpoints: Checkpoints;
  readonly mode: StepMode<unknown>;
}

/** Commits the writes of a step or page together with its checkpoint. */
export class StepTransactions {
  readonly #parts: AttemptParts;
  #lastTurn: Promise<unknown> = Promise.resolve();
  #open: { readonly call: StepCall | undefined; readonly members: StagedMembers; idBytes: number } | null = null;

  constructor(parts: AttemptParts) {
    this.#parts = parts;
  }

  /** The size of the ids that the calling step has staged. It may return them on top of the limit for a value. */
  get stagedIdBytes(): number {
    return this.#open !== null && this.#open.call === this.#parts.sequence.enclosing ? this.#open.idBytes : 0;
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
  async commit(name: string, work: (em: unknown) => Promise<Checkpoint>): Promise<Checkpoint | Suspension> {
    const { run, mode, sequence, history, checkpoints } = this.#parts;
    const signal = run.beginTransaction();
    let batches: readonly Checkpoint[] = [];

    try {
      const { step } = await mode.transaction({
        name,
        signal,
        work: em => this.#work(em, work),
        checkpoint: async (store, { step, members, after }) => {
          signal.throwIfAborted();
          batches = await this.#write(store, step, members, after);
        },
      });
      batches.forEach(batch => history.record(batch));
      checkpoints.progressed(step);

      return step;
    } catch (error) {
      // After an abort, the error of the cancelled statement is only a symptom.
      signal.throwIfAborted();
      return sequence.suspendIfCutShort(error instanceof Refused ? await checkpoints.refusalOf(error.step) : error);
    }
  }

  /** Implements `job.stageBatch()`. An error fails the attempt and rolls back the step, even if it is caught. */
  stageBatch(em: unknown, name: string, submissions: readonly Submission[]): Promise<string[]> {
    const { sequence } = this.#parts;
    const open = this.#open?.call === sequence.enclosing ? this.#open : null;
    const stage = async () => {
      checkCalledName(name);
      if (open === null) throw outsideStepError(name);
      const ids = await open.members.stage(em, name, submissions);
      open.idBytes += Buffer.byteLength(JSON.stringify(ids));
      return ids;
    };

    const result = stage();
    result.catch((error: unknown) => sequence.fail(error));
    open?.members.track(result);

    return result;
  }

  async #work(em: unknown, work: (em: unknown) => Promise<Checkpoint>) {
    const { run, sequence, history, checkpoints } = this.#parts;
    // If the callback raises the isolation level, its snapshot lacks what parallel steps commit from now on.
    const after = checkpoints.newest.all;
    const members = new StagedMembers(run.ref, em, history, this.#parts);
    this.#open = { call: sequence.enclosing, members, idBytes: 0 };

    const step = await work(em).finally(() => (this.#open = null));
    await members.staged();
    sequence.throwIfCutShort();

    return { step, members, after };
  }

  /** @returns the batches that were written too */
  async #write(
    { steps }: StoresSteps,
    step: Checkpoint,
    members: StagedMembers,
    after: readonly Checkpoint[],
  ): Promise<Checkpoint[]> {
    const { run, checkpoints } = this.#parts;
    const batches = await members.add(steps);

    for (const batch of batches) {
      if (!(await steps.checkpoint(run.ref, batch, 'open'))) throw new Refused(batch);
    }
    if (!(await checkpoints.writeIn(steps, step, after))) throw new Refused(step);

    return batches;
  }
}
