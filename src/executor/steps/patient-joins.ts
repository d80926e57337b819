// `Promise.all()` rejects while its other branches run, so one of them could charge after the handler has refunded. In a
// workflow's handler it waits for them first, as `job.parallel()` does. Nothing but the function itself can tell that a
// join has rejected: an async stack shows only who waits, and ends at a limiter such as p-limit.
import { permanentStepError } from '../../core/job/steps.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { sleep } from '../../core/loops/waiting.ts';

/** A branch that runs no step for this long may be waiting for the handler's `catch`. */
const patienceMs = 30_000;

interface JoiningAttempt {
  /** Whether the calling code may call further steps, and so is neither a step's callback nor part of a failed attempt. */
  mayCallSteps(): boolean;
  /** The number of steps that have ended. Undefined while one is in flight. */
  endedSteps(): number | undefined;
  hasFinalFailure(): boolean;
  isSuspended(): boolean;
  fail(error: unknown): unknown;
}

const current = new AsyncVariable<PatientJoins>();
let isPatched = false;

/** The `Promise.all()` calls of one attempt's handler. */
export class PatientJoins {
  readonly #attempt: JoiningAttempt;
  readonly #waiting = new Set<AbortController>();
  #hasEnded = false;

  constructor(attempt: JoiningAttempt) {
    this.#attempt = attempt;
  }

  /** Whether the error of a branch waits for the other branches. */
  get isHolding(): boolean {
    return this.#waiting.size > 0;
  }

  around<T>(handler: () => T): T {
    patchPromiseAll();
    return current.run(this, handler);
  }

  end(): void {
    this.#hasEnded = true;
    this.#waiting.forEach(wait => wait.abort());
  }

  get applies(): boolean {
    return !this.#hasEnded && this.#attempt.mayCallSteps();
  }

  async rejectAfter(branches: readonly unknown[], error: unknown): Promise<never> {
    if (!this.applies) throw error;

    const wait = new AbortController();
    void Promise.allSettled(branches).then(() => wait.abort());
    this.#waiting.add(wait);
    await this.#untilIdle(wait.signal);
    this.#waiting.delete(wait);

    // The next attempt runs the handler's `catch`, after the branch that has suspended this one.
    if (this.#attempt.isSuspended()) return new Promise(() => {});
    throw wait.signal.aborted || !this.#attempt.hasFinalFailure() ? error : this.#attempt.fail(stuckError(error));
  }

  async #untilIdle(ended: AbortSignal): Promise<void> {
    let before: number | undefined;
    do {
      before = this.#attempt.endedSteps();
      await sleep(patienceMs, ended);
    } while (!ended.aborted && (before === undefined || before !== this.#attempt.endedSteps()));
  }
}

/** Acts once per process. Other code's calls pass through, and with frozen intrinsics all do. */
function patchPromiseAll(): void {
  if (isPatched) return;

  isPatched = true;
  const original = Reflect.get(Promise, 'all') as (this: unknown, given: Iterable<unknown>) => Promise<unknown>;

  Reflect.set(Promise, 'all', function all(this: unknown, given: Iterable<unknown>) {
    const joins = this === Promise ? current.get() : undefined;
    if (!joins?.applies) return original.call(this, given);

    const branches: unknown[] = [];
    return original.call(this, collecting(given, branches)).catch(error => joins.rejectAfter(branches, error));
  });
}

/** Lazily, so that an invalid argument rejects the promise as usual. A thenable, such as knex's builder, must run once. */
function* collecting(given: Iterable<unknown>, promises: unknown[]): Iterable<unknown> {
  for (const each of given) {
    const promise = each instanceof Promise ? each : Promise.resolve(each);
    promises.push(promise);
    yield promise;
  }
}

function stuckError(cause: unknown): Error {
  return permanentStepError(
    '',
    'A branch of `Promise.all()` is still running 30 s after another has failed, so its steps could follow the ' +
      'compensation. Make slow calls inside steps, or use `job.parallel()`.',
    { cause },
  );
}
