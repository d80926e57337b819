// `Promise.all()` rejects while its other branches run, so one of them could charge after the handler has refunded. With
// the error of a failed step, it waits for them first, as `job.parallel()` does. With any other error it rejects at once,
// because programs rely on that to stop the branches.
import { classify } from '../../core/attempts/settlement.ts';
import { permanentStepError } from '../../core/job/steps.ts';
import { sleep } from '../../core/loops/waiting.ts';
import type { FinalFailures } from './final-failures.ts';
import { watchingJoins, type JoinWatcher } from './patch-promise-all.ts';

/** A branch that runs no step for this long may never end, as in a limiter whose queue was cleared. */
const patienceMs = 30_000;
/** A branch that still runs steps after this many such periods may be polling until the handler's `catch` stops it. */
const maxPeriods = 2;

interface JoiningAttempt {
  readonly finalFailures: FinalFailures;
  readonly inFlight: { readonly size: number };
  /** Whether the calling code may call further steps, and so is neither a step's callback nor part of a failed attempt. */
  mayCallSteps(): boolean;
  isSuspended(): boolean;
  fail(error: unknown): unknown;
}

/** The `Promise.all()` calls of one attempt's handler. */
export class PatientJoins implements JoinWatcher {
  readonly #attempt: JoiningAttempt;
  readonly #waiting = new Set<AbortController>();
  #calls = 0;
  #hasEnded = false;

  constructor(attempt: JoiningAttempt) {
    this.#attempt = attempt;
  }

  /** Whether the error of a failed step waits for the other branches. */
  get isHolding(): boolean {
    return this.#waiting.size > 0;
  }

  get applies(): boolean {
    return !this.#hasEnded && this.#attempt.mayCallSteps();
  }

  around<T>(handler: () => T): T {
    return watchingJoins(this, handler);
  }

  end(): void {
    this.#hasEnded = true;
    this.#waiting.forEach(wait => wait.abort());
  }

  /** Call for each step and `job.once()`. */
  workCalled(): void {
    this.#calls++;
  }

  async rejected(branches: ReadonlyArray<Promise<unknown>>, first: unknown): Promise<never> {
    const { finalFailures } = this.#attempt;
    if (!this.applies || finalFailures.behind(first).length === 0) throw first;

    const wait = new AbortController();
    const errors = new Map<number, unknown>();
    const releases = [finalFailures.holdBack(first)];
    const noted = branches.map(async (branch, index) => {
      // `catch()` on a step's promise would count as the handler's own error handling.
      const [ended] = await Promise.allSettled([branch]);
      if (ended.status === 'fulfilled' || !this.#waiting.has(wait)) return;

      errors.set(index, ended.reason);
      releases.push(finalFailures.holdBack(ended.reason));
    });

    this.#waiting.add(wait);
    void Promise.allSettled(noted).then(() => wait.abort());
    const isBusy = await this.#staysBusy(wait.signal);
    this.#waiting.delete(wait);
    releases.forEach(release => release());

    // The next attempt runs the handler's `catch`, after the branch that has suspended this one.
    if (this.#attempt.isSuspended()) return new Promise(() => {});
    if (isBusy) throw this.#attempt.fail(busyError(first));

    // After a compensation, the next attempt would continue a branch whose error is transient.
    const transient = [...errors]
      .sort(([a], [b]) => a - b)
      .find(([, error]) => error !== first && this.#isTransient(error));
    throw transient === undefined ? first : transient[1];
  }

  /** Waits for the end of the branches, or for a period without steps. @returns true if neither came in time */
  async #staysBusy(ended: AbortSignal): Promise<boolean> {
    for (let period = 0; period < maxPeriods; period++) {
      const [calls, wasRunning] = [this.#calls, this.#attempt.inFlight.size > 0];
      await sleep(patienceMs, ended);
      if (ended.aborted || !this.applies || (!wasRunning && calls === this.#calls)) return false;
    }

    return true;
  }

  /** A branch that the program has aborted would end in the same way again. */
  #isTransient(error: unknown): boolean {
    const isAbort = (error as Error | undefined)?.name === 'AbortError';
    const isOfStep = this.#attempt.finalFailures.causing(error).length > 0;
    return !isAbort && !isOfStep && classify(error, 0).kind !== 'permanent';
  }
}

function busyError(cause: unknown): Error {
  return permanentStepError(
    '',
    'A branch of `Promise.all()` still runs steps 60 s after another has failed, so they could follow the compensation. ' +
      'Use `job.parallel()`, and let the failing branch abort the others.',
    { cause },
  );
}
