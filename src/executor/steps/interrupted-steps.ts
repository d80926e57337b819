import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import type { StepStore } from '../../core/contracts/step-store.ts';
import type { Checkpoint } from '../../core/job/steps.ts';
import type { SteppedAttempt } from './step-parts.ts';

/**
 * The steps whose callback has begun, and that aren't stored. They may have had an effect in another system, so a
 * workflow with `onCancel` stores them for its cancel job. They stay `open`, and run again if the workflow continues.
 */
export class InterruptedSteps {
  readonly #run: SteppedAttempt;
  readonly #steps = new Map<string, { readonly step: Checkpoint; readonly hasTakenEffect: boolean }>();

  constructor(run: SteppedAttempt) {
    this.#run = run;
  }

  get isEmpty(): boolean {
    return this.#steps.size === 0;
  }

  /** @param hasTakenEffect whether to store it even without a cancel, which may come before the next attempt */
  add(step: Checkpoint, hasTakenEffect = false): void {
    this.#steps.set(step.name, { step: { ...step, state: 'open' }, hasTakenEffect });
  }

  remove(name: string): void {
    this.#steps.delete(name);
  }

  /** Call when the handler has ended or is abandoned, and no transaction is open. Can be repeated after an error. */
  async store(steps: StepStore): Promise<void> {
    const write = (step: Checkpoint) => steps.checkpoint(this.#run.ref, step);

    for (const [name, { step, hasTakenEffect }] of this.#steps) {
      if (!hasTakenEffect && !this.#run.wasAborted('cancelled')) continue;

      await write(step).catch((error: unknown) => {
        if (!(error instanceof ResultInvalidError)) throw error;
        return step.kind === 'step' && write({ ...step, value: null });
      });
      this.#steps.delete(name);
    }
  }
}
