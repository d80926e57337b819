import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { StepStore } from '../../core/contracts/step-store.ts';
import { attemptFields } from '../../core/events/events.ts';
import { asInterruptedFailure, failureIn } from '../../core/job/step-failures.ts';
import type { Checkpoint, StoredStep } from '../../core/job/steps.ts';
import type { SteppedAttempt } from './step-parts.ts';

/**
 * Returns the history as it would be without `onCancel`. An attempt decides everything from this, because the rows that
 * `InterruptedSteps` stores for a cancel job are no progress.
 */
export function withoutInterruptions(history: readonly StoredStep[]): StoredStep[] {
  return history.flatMap(step => {
    if (isBeforeFirstPage(step)) return [];
    if (step.kind !== 'step' || step.state !== 'open') return step;

    const failure = failureIn(step);
    if (failure === undefined) return [];
    if (!failure.isInterrupted) return step;
    return failure.used === 0 ? [] : { ...step, deadline: failure.dueAt ?? null };
  });
}

/** An iteration is stored without a committed page only if that page was interrupted. */
export function isBeforeFirstPage({ kind, state, total }: Checkpoint): boolean {
  return kind === 'cursor' && state === 'open' && total === 0;
}

/**
 * The steps whose callback has begun, and that aren't stored. They may have had an effect in another system, so a
 * workflow with `onCancel` stores them for its cancel job. They stay `open`, and run again if the workflow continues.
 */
export class InterruptedSteps {
  readonly #run: SteppedAttempt;
  readonly #logger: Logger;
  readonly #steps = new Map<string, { readonly step: Checkpoint; readonly hasTakenEffect: boolean }>();
  /** Each step that has its own `maxAttempts`, with its row from an earlier attempt. */
  readonly #withOwnAttempts = new Map<string, Checkpoint | undefined>();
  readonly #withChanges = new Set<string>();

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

  markOwnAttempts(name: string, stored: Checkpoint | undefined): void {
    this.#withOwnAttempts.set(name, stored);
  }

  /** Notes that an interruption of this step discards database changes. */
  markChanges(name: string): void {
    this.#withChanges.add(name);
  }

  remove(name: string): void {
    this.#steps.delete(name);
  }

  /** Call when the handler has ended or is abandoned, and no transaction is open. Can be repeated after an error. */
  async store(steps: StepStore): Promise<void> {
    const write = (step: Checkpoint) => {
      const earlier = this.#withOwnAttempts;
      const row = earlier.has(step.name) ? asInterruptedFailure(step, earlier.get(step.name)) : step;
      return steps.checkpoint(this.#run.ref, row);
    };

    for (const [name, { step, hasTakenEffect }] of this.#steps) {
      if (!hasTakenEffect && !this.#run.wasAborted('cancelled')) continue;

      await write(step).catch((error: unknown) => {
        if (!(error instanceof ResultInvalidError)) throw error;
        // The database can't store this value. A step is still worth listing, but an iteration needs its cursor.
        return step.kind === 'step' && write({ ...step, value: null });
      });
      this.#steps.delete(name);
      if (this.#withChanges.has(name)) this.warnOfRollback(name);
    }
  }

  /** A cancel job that takes every listed step for done would undo changes that were never committed. */
  warnOfRollback(step: string): void {
    this.#logger.warn(
      { event: 'step_rolled_back', ...attemptFields(this.#run.attempt), step },
      'a step was interrupted, and `steps()` lists it as `open`, but its transaction or its unflushed changes were ' +
        'rolled back, so an `onCancel` job must not undo those',
    );
  }
}
