import type { Attempt } from '../core/contracts/attempt.ts';
import { sleep } from '../core/loops/waiting.ts';
import type { ReplayedSteps, StepReplay } from '../executor/steps/step-parts.ts';

/** An iteration that counts its pages in a variable never ends while it is resumed after each. */
const maxResumptions = 5000;
/** A parallel step that runs for longer may be waiting for the branch that is held back. */
const siblingWaitMs = 1000;

/**
 * Implements `drain({ replay: true })` for one attempt: suspends the handler after each checkpoint. The handler is resumed
 * under the same claim, so that rate limits, attempt numbers and the order of jobs are those of a straight run.
 */
export class Replay implements StepReplay {
  readonly #cursors = new Map<string, Set<string>>();
  readonly #slowSteps = new WeakSet<Promise<unknown>>();
  readonly #interrupted = new WeakSet<ReplayedSteps>();
  #resumptions = 0;
  /** The attempt with its renewed retry budget, once the current run of the handler has stored a checkpoint. */
  #progressed: Attempt | null = null;
  #isInterrupted = false;

  get isResumed(): boolean {
    return this.#resumptions > 0;
  }

  /** @returns the attempt to run again, or null if the handler has ended or was suspended for another reason */
  resume(): Attempt | null {
    const attempt = this.#isInterrupted ? this.#progressed : null;
    this.#resumptions++;
    this.#progressed = null;
    this.#isInterrupted = false;

    return attempt;
  }

  progressed(attempt: Attempt): void {
    this.#progressed = attempt;
  }

  cursorsOf(name: string): Set<string> {
    if (!this.#cursors.has(name)) this.#cursors.set(name, new Set());
    return this.#cursors.get(name)!;
  }

  async afterStep(steps: ReplayedSteps): Promise<void> {
    await this.#interruptAfter(steps, () => [...steps.inFlight.values()]);
    if (this.#interrupted.has(steps)) await new Promise(() => {});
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
    if (this.#progressed === null || this.#resumptions >= maxResumptions) {
      return;
    }

    for (let siblings = running(); siblings.length > 0; siblings = running()) {
      if (siblings.some(step => this.#slowSteps.has(step))) return;
      if (!(await oneEndsSoon(siblings))) siblings.forEach(step => this.#slowSteps.add(step));
    }

    if (steps.interrupt()) {
      this.#interrupted.add(steps);
      this.#isInterrupted = true;
    }
  }
}

async function oneEndsSoon(steps: ReadonlyArray<Promise<unknown>>): Promise<boolean> {
  const ended = new AbortController();
  const end = () => ended.abort();
  void Promise.race(steps).then(end, end);
  await sleep(siblingWaitMs, ended.signal);

  return ended.signal.aborted;
}
