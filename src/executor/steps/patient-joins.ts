// `Promise.all()` rejects while its other branches run, so one of them could charge after the handler has refunded. If a
// step has failed meanwhile, it waits for them first, as `job.parallel()` does. Otherwise it rejects at once, because
// programs rely on that to stop the branches.
import { classify } from '../../core/attempts/settlement.ts';
import { sleep } from '../../core/loops/waiting.ts';
import type { FinalFailures } from './final-failures.ts';
import { watchingJoins, type JoinWatcher, type OnRejected } from './patch-promise-all.ts';

/** A branch that runs no step for this long may never end, as in a limiter whose queue was cleared. */
const patienceMs = 30_000;

interface JoiningAttempt {
  readonly finalFailures: FinalFailures;
  readonly inFlight: { readonly size: number };
  /** Whether the calling code may call further steps, and so is neither a step's callback nor part of a failed attempt. */
  mayCallSteps(): boolean;
  isSuspended(): boolean;
}

/** The `Promise.all()` calls of one attempt's handler. */
export class PatientJoins implements JoinWatcher {
  readonly #attempt: JoiningAttempt;
  readonly #waiting = new Set<AbortController>();
  #steps = 0;
  #hasEnded = false;

  constructor(attempt: JoiningAttempt) {
    this.#attempt = attempt;
  }

  /** Whether the error of a failed step waits for the other branches. */
  get isHolding(): boolean {
    return this.#waiting.size > 0;
  }

  get #applies(): boolean {
    return !this.#hasEnded && this.#attempt.mayCallSteps();
  }

  around<T>(handler: () => T): T {
    return watchingJoins(this, handler);
  }

  end(): void {
    this.#hasEnded = true;
    this.#waiting.forEach(wait => wait.abort());
  }

  stepCalled(): void {
    this.#steps++;
  }

  watch(): OnRejected | undefined {
    if (!this.#applies) return undefined;

    const { finalFailures } = this.#attempt;
    const before = finalFailures.deliveries;
    return (branches, error) => {
      // A branch may have replaced the step's error with its own.
      if (!this.#applies || !(finalFailures.deliveries > before || this.#isOfStep(error))) throw error;
      return this.#rejectAfter(branches, error);
    };
  }

  async #rejectAfter(branches: ReadonlyArray<Promise<unknown>>, first: unknown): Promise<never> {
    const wait = new AbortController();
    const errors = new Map<number, unknown>();
    const releases = [this.#attempt.finalFailures.holdBack(first)];
    const noted = branches.map(async (branch, index) => {
      // A step's promise would take a `catch()` for the handler's.
      const [ended] = await Promise.allSettled([branch]);
      if (ended.status === 'fulfilled' || !this.#waiting.has(wait)) return;

      errors.set(index, ended.reason);
      releases.push(this.#attempt.finalFailures.holdBack(ended.reason));
    });

    this.#waiting.add(wait);
    void Promise.allSettled(noted).then(() => wait.abort());
    await this.#untilIdle(wait.signal);
    this.#waiting.delete(wait);
    releases.forEach(release => release());

    // The next attempt runs the handler's `catch`, after the branch that has suspended this one.
    if (this.#attempt.isSuspended()) return new Promise(() => {});

    // After a compensation, the next attempt would continue a branch whose error is transient.
    const transient = [...errors]
      .sort(([a], [b]) => a - b)
      .find(([, error]) => error !== first && this.#isTransient(error));
    throw transient === undefined ? first : transient[1];
  }

  async #untilIdle(ended: AbortSignal): Promise<void> {
    let isBusy = true;
    while (isBusy && !ended.aborted && this.#applies) {
      const [steps, wasRunning] = [this.#steps, this.#attempt.inFlight.size > 0];
      await sleep(patienceMs, ended);
      isBusy = wasRunning || steps !== this.#steps;
    }
  }

  #isOfStep(error: unknown): boolean {
    return this.#attempt.finalFailures.causing(error).length > 0;
  }

  /** A branch that the program has aborted would end in the same way again. */
  #isTransient(error: unknown): boolean {
    const isAbort = (error as Error | undefined)?.name === 'AbortError';
    return !isAbort && !this.#isOfStep(error) && classify(error, 0).kind !== 'permanent';
  }
}
