import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { StepStore } from '../../core/contracts/step-store.ts';
import { attemptFields } from '../../core/events/events.ts';
import { asInterruptedFailure } from '../../core/job/step-failures.ts';
import type { Checkpoint } from '../../core/job/steps.ts';
import type { SteppedAttempt } from './step-parts.ts';

interface StepCall {
  readonly isTransactional: boolean;
  /** Null unless the step has its own `maxAttempts`. */
  readonly usedAttempts: number | null;
}

/**
 * The steps whose callback has begun, and that aren't stored. They may have had an effect in another system, so a
 * workflow with `onCancel` stores them for its cancel job. They stay `open`, and run again if the workflow continues.
 */
export class InterruptedSteps {
  readonly #run: SteppedAttempt;
  readonly #logger: Logger;
  readonly #steps = new Map<string, { readonly step: Checkpoint; readonly hasTakenEffect: boolean }>();
  readonly #calls = new Map<string, StepCall>();

  constructor(run: SteppedAttempt, logger: Logger) {
    this.#run = run;
    this.#logger = logger;
  }

  get isEmpty(): boolean {
    return this.#steps.size === 0;
  }

  /** @param hasTakenEffect whether to store it even without a cancel, which may come before the next attempt */
  add(step: Checkpoint, hasTakenEffect = false): void {
    this.#steps.set(step.name, { step: { ...step, state: 'open' }, hasTakenEffect });
  }

  describe(name: string, call: StepCall): void {
    this.#calls.set(name, call);
  }

  remove(name: string): void {
    this.#steps.delete(name);
  }

  /** Call when the handler has ended or is abandoned, and no transaction is open. Can be repeated after an error. */
  async store(steps: StepStore): Promise<void> {
    const write = (step: Checkpoint) => {
      const used = this.#calls.get(step.name)?.usedAttempts ?? null;
      return steps.checkpoint(this.#run.ref, used === null ? step : asInterruptedFailure(step, used));
    };

    for (const [name, { step, hasTakenEffect }] of this.#steps) {
      if (!hasTakenEffect && !this.#run.wasAborted('cancelled')) continue;

      await write(step).catch((error: unknown) => {
        if (!(error instanceof ResultInvalidError)) throw error;
        return step.kind === 'step' && write({ ...step, value: null });
      });
      this.#steps.delete(name);
      if (this.#calls.get(name)?.isTransactional) this.#warnOfRollback(name);
    }
  }

  /** A cancel job that takes every listed step for done would undo changes that were never committed. */
  #warnOfRollback(step: string): void {
    this.#logger.warn(
      { event: 'step_rolled_back', ...attemptFields(this.#run.attempt), step },
      'a cancel has rolled back a transactional step, which `steps()` lists as `open`; ' +
        'the `onCancel` job must undo database changes only for steps that are `done`',
    );
  }
}
