import type { ReplayedSteps, StepReplay } from '../core/contracts/step-replay.ts';
import { settlesWithin } from '../core/loops/waiting.ts';

/** An iteration that counts its pages in a variable never ends while it is resumed after each. */
const maxResumptions = 5000;
/** A parallel step that runs for longer may be waiting for the branch that is held back. */
const siblingWaitMs = 1000;

/**
 * Implements `drain({ replay: true })` for one job: suspends it after each checkpoint. It lasts for the attempts that a
 * straight drain would run as one.
 */
export class Replay implements StepReplay {
  readonly #cursors = new Map<string, Set<string>>();
  readonly #slowSteps = new WeakSet<Promise<unknown>>();
  #resumptions = 0;
  #hasProgressed = false;
  #isInterrupted = false;

  /** Call after each attempt. @returns whether the replay has suspended it */
  endAttempt(): boolean {
    const wasInterrupted = this.#isInterrupted;
    this.#resumptions++;
    this.#hasProgressed = false;
    this.#isInterrupted = false;

    return wasInterrupted;
  }

  progressed(): void {
    this.#hasProgressed = true;
  }

  cursorsOf(name: string): Set<string> {
    if (!this.#cursors.has(name)) this.#cursors.set(name, new Set());
    return this.#cursors.get(name)!;
  }

  async afterStep(steps: ReplayedSteps): Promise<void> {
    await this.#interruptAfter(steps, () => [...steps.inFlight.values()]);
    if (this.#isInterrupted) await new Promise(() => {});
  }

  async beforeWork(steps: ReplayedSteps): Promise<void> {
    // The other transactional steps haven't begun: they wait for their turn.
    if (steps.enclosing?.is === 'transaction') {
      await this.#interruptAfter(steps, () =>
        [...steps.inFlight].flatMap(([{ is }, step]) => (is === 'work' ? [step] : [])),
      );
    }
  }

  /** Waits for the running steps first, because a suspension would hang a callback that depends on another branch. */
  async #interruptAfter(steps: ReplayedSteps, running: () => Array<Promise<unknown>>): Promise<void> {
    if (!this.#hasProgressed || this.#resumptions >= maxResumptions) {
      return;
    }

    for (let siblings = running(); siblings.length > 0; siblings = running()) {
      if (siblings.some(step => this.#slowSteps.has(step))) return;
      if (!(await settlesInTime(Promise.race(siblings)))) {
        siblings.forEach(step => this.#slowSteps.add(step));
      }
    }

    if (steps.interrupt()) this.#isInterrupted = true;
  }
}

/** Jest's fake timers stop `setTimeout`, and `AbortSignal.timeout()` alone wouldn't keep the process alive. */
function settlesInTime(step: Promise<unknown>): Promise<boolean> {
  return new Promise(resolve => {
    AbortSignal.timeout(siblingWaitMs).addEventListener('abort', () => resolve(false));
    void settlesWithin(step, siblingWaitMs).then(resolve);
  });
}
