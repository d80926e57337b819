// `Promise.all()` rejects while its other branches run, so one of them could charge after the handler has refunded. With
// the error of a failed step, it waits for them first, as `job.parallel()` does. With any other error it rejects at once,
// because programs rely on that to stop the branches. The job then fails if both they and the handler call steps.
import { classify } from '../../core/attempts/settlement.ts';
import { listedName, permanentStepError } from '../../core/job/steps.ts';
import { areSiblings, currentBranch, type Branch } from '../../core/loops/branches.ts';
import { sleep } from '../../core/loops/waiting.ts';
import { howAwaited, type HowAwaited } from './call-stacks.ts';
import type { FinalFailures } from './final-failures.ts';
import { watchingJoins, type JoinWatcher } from './patch-promise-all.ts';
import type { StepCall } from './step-calls.ts';

/** A branch that runs no step for this long may never end, as in a limiter whose queue was cleared. */
const patienceMs = 30_000;

interface JoiningAttempt {
  readonly finalFailures: FinalFailures;
  readonly inFlight: ReadonlyMap<StepCall, unknown>;
  /** Whether the calling code may call further steps, and so is neither a step's callback nor part of a failed attempt. */
  mayCallSteps(): boolean;
  isSuspended(): boolean;
}

/** A join that has rejected, and whose other branches are still running. */
interface AbandonedJoin {
  readonly error: unknown;
  readonly branch: Branch | undefined;
  readonly stepsOf: Set<'handler' | 'branches'>;
}

/** The `Promise.all()` calls of one attempt's handler. */
export class RejectedJoins implements JoinWatcher {
  readonly #attempt: JoiningAttempt;
  readonly #waiting = new Set<AbortController>();
  readonly #abandoned = new Set<AbandonedJoin>();
  readonly #branchOf = new WeakMap<StepCall, Branch | undefined>();
  #begun = 0;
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

  rejected(branches: ReadonlyArray<Promise<unknown>>, error: unknown): Promise<never> {
    if (!this.applies) throw error;
    if (this.#isOfStep(error)) return this.#rejectAfter(branches, error);

    // A join that the handler doesn't await is other code's, and so are the steps beside one that is itself a branch.
    if (howAwaited() === 'directly') this.#abandon(branches, error);
    throw error;
  }

  /** Call before a step's work. @throws StepError */
  stepBegan(call: StepCall, awaited: HowAwaited): void {
    this.#begun++;
    this.#branchOf.set(call, currentBranch.get());

    for (const { error, branch, stepsOf } of this.#abandoned) {
      if (areSiblings(branch, currentBranch.get())) continue;
      if (stepsOf.add(awaited === 'unknown' ? 'branches' : 'handler').size > 1) throw overlapError(call, error);
    }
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
    if (!wait.signal.aborted) this.#abandon(branches, first);

    // After a compensation, the next attempt would continue a branch whose error is transient.
    const transient = [...errors].sort(([a], [b]) => a - b).find(([, error]) => this.#isTransient(error));
    throw transient === undefined ? first : transient[1];
  }

  async #untilIdle(ended: AbortSignal): Promise<void> {
    let isBusy = true;
    while (isBusy && !ended.aborted && this.applies) {
      const [begun, wasRunning] = [this.#begun, this.#attempt.inFlight.size > 0];
      await sleep(patienceMs, ended);
      isBusy = wasRunning || begun !== this.#begun;
    }
  }

  #abandon(branches: ReadonlyArray<Promise<unknown>>, error: unknown): void {
    const join: AbandonedJoin = { error, branch: currentBranch.get(), stepsOf: new Set() };
    const isOfBranches = (call: StepCall) =>
      this.#branchOf.has(call) && !areSiblings(join.branch, this.#branchOf.get(call));
    if (this.#attempt.inFlight.keys().some(isOfBranches)) join.stepsOf.add('branches');

    this.#abandoned.add(join);
    void Promise.allSettled(branches).then(() => this.#abandoned.delete(join));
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

function overlapError(call: StepCall, cause: unknown): Error {
  const step = listedName(String(call.name)).slice(0, 128);
  return permanentStepError(
    step,
    `The step "${step}" was refused: \`Promise.all()\` has rejected, and both the handler and its other branches run ` +
      'steps, so an effect could follow its compensation. Use `job.parallel([() => job.step(…), …])`.',
    { cause },
  );
}
