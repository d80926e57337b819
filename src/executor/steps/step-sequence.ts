import { AmbientTransactionError, AttemptSettledError } from '../../core/basics/errors.ts';
import { ResultInvalidError, SnoozeError } from '../../core/basics/handler-errors.ts';
import { dateOf, msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import { shortened, storable } from '../../core/basics/text.ts';
import { isPermanentStepError, StepError } from '../../core/job/steps.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { FailedStep } from '../../core/job/step-failures.ts';
import { HeldFailures, type FinalFailure } from './held-failures.ts';
import type { SteppedAttempt, StepParts } from './step-parts.ts';

/** One call of a step method. */
export interface StepCall extends FailedStep {
  readonly is: 'work' | 'transaction' | 'wait';
}

/** What a step returns in place of a value to end the attempt with a snooze. */
export class Suspension {
  readonly until: Micros;
  /**
   * `armed_wait`: the job's due time is stored already, and may have been advanced since. `interruption`: a shutdown
   * or a step's own retry has ended the attempt, at a place that the handler didn't choose.
   */
  readonly reason: 'wait' | 'armed_wait' | 'interruption';

  constructor(until: Micros, reason: Suspension['reason'] = 'wait') {
    this.until = until;
    this.reason = reason;
  }
}

type StepOutcome<T> = { readonly value: T } | FinalFailure | Suspension;

/** Tells operators why the job waits. A snooze has no error, so this becomes the attempt's progress message. */
export function noteSuspension(run: SteppedAttempt, summary: string, error: unknown): void {
  run.progress.report(0, storable(shortened(`${summary} ${(error as Error).message}`, 250)));
}

/** Ends a callback whose step must run again in the next attempt. */
class CutShort extends Error {}

/** SQLite and the memory store never wait for I/O, so a run of steps would keep leases from being renewed. */
const maxBlockingMs = 10;

const enclosingCall = new AsyncVariable<StepCall>();

/** Decides which step calls of an attempt may begin, and ends the attempt after those in flight. */
export class StepSequence {
  readonly #run: SteppedAttempt;
  readonly #parts: Pick<StepParts, 'stopping'>;
  readonly #inFlight = new Map<StepCall, Promise<unknown>>();
  #phase: 'handling' | 'ending' | 'ended' = 'handling';
  #failure: { readonly error: unknown } | null = null;
  /** The calls whose callback has awaited a step that suspended the job. */
  readonly #cutShort = new Set<StepCall | undefined>();
  readonly #heldFailures = new HeldFailures(() => this.#untilIdle());
  /** By error, because the calls that a failure refuses reject with the same one. */
  readonly #failedCalls = new Map<unknown, StepCall>();
  #suspension: Suspension | null = null;
  #snooze: SnoozeError | null = null;
  #leaveHandler: () => void = () => {};
  #yieldedAt = uptime.now();

  constructor(run: SteppedAttempt, parts: Pick<StepParts, 'stopping'>) {
    this.#run = run;
    this.#parts = parts;
  }

  /** Null also if a step or the handler has failed, which takes precedence. */
  get suspension(): Suspension | null {
    return this.#failure === null ? this.#suspension : null;
  }

  /** The call in flight from whose callback this is read. */
  get enclosing(): StepCall | undefined {
    const call = enclosingCall.get();
    return call !== undefined && this.#inFlight.has(call) ? call : undefined;
  }

  /** The calls in flight that were made before the enclosing one. */
  get earlierCalls(): Array<Promise<unknown>> {
    return [...this.#inFlight.values()].slice(0, [...this.#inFlight.keys()].indexOf(this.enclosing!));
  }

  /** The call that has failed the attempt, or else one that is still running, as in an abandoned handler. */
  get failedCall(): StepCall | undefined {
    return this.#failedCall ?? [...this.#inFlight.keys()][0];
  }

  /** The calls that have failed after `failedCall`, with errors of their own. */
  get laterFailures(): Array<[error: unknown, call: StepCall]> {
    return [...this.#failedCalls].slice(1);
  }

  get #failedCall(): StepCall | undefined {
    return this.#failedCalls.values().next().value;
  }

  get hasFailed(): boolean {
    return this.#failure !== null;
  }

  /** A mistake that a retry would hide. It takes precedence over the errors of other steps, the handler and middleware. */
  get permanentError(): StepError | undefined {
    return isPermanentStepError(this.#failure?.error) ? this.#failure.error : undefined;
  }

  /** Runs the handler until it ends or is suspended, and then waits for the steps in flight. */
  async around<T>(handler: () => T | Promise<T>): Promise<T> {
    let value: T | undefined;
    try {
      value = await new Promise<T | undefined>((resolve, reject) => {
        this.#leaveHandler = () => resolve(undefined);
        Promise.resolve(handler()).then(resolve, reject);
      });
    } catch (error) {
      // The handler may translate a step's error, unless a retry would repeat a step whose value can't be stored.
      if (!(this.#failure?.error instanceof ResultInvalidError) && this.permanentError === undefined) {
        this.#failure = { error };
      }
    }

    await this.#end();
    this.throwUnlessComplete();
    return value as T;
  }

  /** @throws the error of a failed step, or a `SnoozeError` if the attempt is suspended */
  throwUnlessComplete(): void {
    this.throwIfFailed();
    if (this.#suspension !== null) {
      const until = dateOf(this.#suspension.until);
      throw (this.#snooze ??= new SnoozeError(until, 'the job is suspended, and a later attempt resumes it'));
    }
  }

  throwIfFailed(): void {
    if (this.#failure !== null) {
      throw this.#failure.error;
    }
  }

  /** Makes the attempt fail even if the handler catches the error, and returns that error. */
  fail(error: unknown): unknown {
    if (isPermanentStepError(error) && this.permanentError === undefined) this.#failure = { error };
    this.#failure ??= { error };
    return error;
  }

  /** Ends the attempt after the calls in flight. Of parallel steps' retries the latest counts, so that none is early. */
  suspend(suspension: Suspension): Suspension {
    if (this.#suspension === null || suspension.until > this.#suspension.until) this.#suspension = suspension;
    this.#leaveHandler();

    return suspension;
  }

  /**
   * Runs a step. The promise never settles if the attempt is suspended, and its rejection counts as handled.
   *
   * @param step fails the attempt if it throws. The handler may catch a `FinalFailure` that it returns
   */
  call<T>(call: StepCall, step: () => Promise<StepOutcome<T>>): Promise<T> {
    let outcome: Promise<StepOutcome<T>> | undefined;
    const result = this.#admitted(call, () => {
      outcome = enclosingCall.run(call, async () => {
        // The callback must find this call among those in flight.
        await Promise.resolve();
        return this.#track(call, step);
      });
      this.#inFlight.set(call, outcome);

      return outcome.then(ended => {
        if (ended instanceof Suspension) return never<T>();
        return 'value' in ended ? ended.value : this.#rejectInTurn(ended);
      });
    });

    // Another step that awaits this one would keep the attempt from ending, and a held failure from being released.
    return new StepPromise(result, () => {
      const { enclosing } = this;
      return (
        enclosing &&
        outcome?.then(value => {
          if ('deliver' in value) throw value.deliver();
          if (!(value instanceof Suspension)) return result;
          this.#cutShort.add(enclosing);
          throw new CutShort();
        })
      );
    });
  }

  /** Runs `job.transactional()`, which must not complete a job that is suspended, or has a failed or running step. */
  complete<T>(transactional: () => Promise<T>): Promise<T> {
    const isLate = this.#phase === 'ended' || this.#run.isOver || this.#run.isCompleting;
    const result = isLate && this.suspension === null ? transactional() : this.#admitted(null, transactional);
    result.catch(() => {});

    return result;
  }

  /**
   * Call before a step or page begins.
   *
   * @returns a suspension if the executor is stopping
   * @throws the error of a failed step, or the reason for which the attempt was aborted
   */
  async beforeWork(): Promise<Suspension | null> {
    if (msBetween(this.#yieldedAt, uptime.now()) >= maxBlockingMs) {
      await nextTurn();
      this.#yieldedAt = uptime.now();
    }

    this.throwIfAborted();
    return this.#suspension ?? (this.#parts.stopping?.aborted ? this.#interruption() : null);
  }

  /** The job stays due since the same time, so that it keeps its place before the jobs that wait for its limit. */
  #interruption(): Suspension {
    return new Suspension(this.#run.attempt.scheduledFor, 'interruption');
  }

  /**
   * Call when the callback of a step or page has returned. After an abort it may have done only part of its work, as
   * with `Promise.allSettled()`, so it must run again.
   */
  throwIfCutShort(): void {
    if ((this.#run.isSignalUsed && this.#run.signal.aborted) || this.#cutShort.has(this.enclosing)) {
      this.throwIfAborted();
      throw new CutShort();
    }
  }

  /** Turns a step that was cut short into a suspension, and rethrows any other error. */
  suspendIfCutShort(error: unknown): Suspension {
    if (error instanceof CutShort || this.#cutShort.has(this.enclosing)) return this.#interruption();
    throw error;
  }

  /** Ignores the abort by a shutdown, after which the job can still be suspended. */
  throwIfAborted(): void {
    this.throwIfFailed();
    const why = (['lost', 'cancelled', 'timed_out'] as const).find(each => this.#run.wasAborted(each));
    if (why !== undefined) {
      throw this.#run.abort(why);
    }
  }

  /** @param call null for `job.transactional()` */
  #admitted<T>(call: StepCall | null, begin: () => Promise<T>): Promise<T> {
    const admit = async () => {
      try {
        if (!this.#mayBegin(call)) return never<T>();
      } catch (error) {
        throw this.fail(error);
      }
      return begin();
    };
    const result = admit();
    result.catch(() => {});

    return result;
  }

  /** @returns false if the call must never settle, because the attempt is ending and nothing may await it */
  #mayBegin(call: StepCall | null): boolean {
    const operation = `job.${call?.method ?? 'transactional'}()`;
    // First: a call that never settles would keep the enclosing step in flight forever.
    this.#refuseNesting(call, operation);
    if (this.suspension !== null) {
      return false;
    }

    if (call !== null) this.#explainRefusal(call);
    this.throwIfFailed();
    this.#refuseEnded(operation);
    if (this.#phase === 'ending') {
      const message = `\`${operation}\` was called after the handler had returned. Await every step in the handler.`;
      this.fail(new StepError(String(call?.name ?? ''), message));
      return false;
    }

    this.#refuseOverlap(call);
    return true;
  }

  /** Adds a line to the error, which keeps its class and first line: handlers and dead-letter groups depend on those. */
  #explainRefusal({ name }: StepCall): void {
    const error = this.#failure?.error as Partial<Error> | undefined;
    const advice = 'To catch its failure and continue, give that step the option `maxAttempts`.';
    const isCatchable = this.#failedCall?.method === 'step' || this.#failedCall?.method === 'transactionalStep';
    if (
      isCatchable &&
      !this.#run.signal.aborted &&
      typeof error?.message === 'string' &&
      !error.message.endsWith(advice)
    ) {
      const reason = `The step "${name}" did not run, because this error of "${this.#failedCall!.name}" fails the attempt.`;
      Reflect.set(error, 'message', `${error.message}\n${reason} ${advice}`);
    }
  }

  #refuseNesting(call: StepCall | null, operation: string): void {
    const { enclosing } = this;
    if (this.#run.isCompleting || (enclosing?.is === 'transaction' && call?.is !== 'wait')) {
      throw new AmbientTransactionError(operation, 'Call it before or after the transaction.');
    }
    if (enclosing !== undefined) {
      throw new StepError(
        call?.name ?? enclosing.name,
        `\`${operation}\` was called inside the step "${enclosing.name}". Steps can't be nested: call it before or after.`,
      );
    }
  }

  #refuseEnded(operation: string): void {
    if (this.#run.wasAborted('lost')) {
      throw this.#run.lose();
    }
    if (this.#run.isOver || this.#phase === 'ended') {
      const { scope, id, attempt } = this.#run.attempt;
      const why = this.#run.isAbandoned ? 'was abandoned after its timeout' : 'had ended';
      throw new AttemptSettledError({ scope, id }, attempt, `\`${operation}\``, why);
    }
  }

  #refuseOverlap(call: StepCall | null): void {
    // A wait is alone, so it is the first call in flight if there is one.
    const [other] = this.#inFlight.keys();
    if (other === undefined) {
      return;
    }

    if (call === null) {
      const message = `\`job.transactional()\` was called while the step "${other.name}" was running. Await it first.`;
      throw new StepError(other.name, message);
    }
    if (call.is === 'wait' || other.is === 'wait') {
      throw new StepError(
        call.name,
        `"${call.name}" began while "${other.name}" was running, but a wait can't run beside a step or another wait. ` +
          'Await one after the other; to wait for one of several outcomes, send one signal with different values.',
      );
    }
  }

  async #track<T>(call: StepCall, step: () => Promise<T | Suspension>): Promise<T | Suspension> {
    try {
      const value = await step();
      if (value instanceof Suspension) {
        this.suspend(value);
      }
      return value;
    } catch (error) {
      const isRepeated = this.#failedCalls.has(error) || error === this.#failure?.error;
      if (this.#failedCalls.size === 0 || !isRepeated) this.#failedCalls.set(error, call);
      throw this.fail(error);
    } finally {
      this.#inFlight.delete(call);
    }
  }

  /** If a sibling has suspended or failed the attempt, it will run again, so a later attempt delivers the failure. */
  async #rejectInTurn(failure: FinalFailure): Promise<never> {
    await this.#heldFailures.hold(failure);
    if (this.#phase !== 'handling') return never();

    this.throwIfFailed();
    throw failure.deliver();
  }

  async #untilIdle(): Promise<void> {
    do {
      await Promise.allSettled(this.#inFlight.values());
      // Lets each branch of the handler call its next step.
      await nextTurn();
    } while (this.#inFlight.size > 0);
  }

  async #end(): Promise<void> {
    this.#phase = 'ending';
    if (this.#inFlight.size > 0) {
      await Promise.allSettled(this.#inFlight.values());
      // Code that follows a step which the handler didn't await gets a turn, so that its next step is noticed.
      await nextTurn();
    }
    this.#phase = 'ended';
  }
}

/** Settles as `result`, except for code to which `substitute` gives another promise. `await` calls a subclass's `then`. */
class StepPromise<T> extends Promise<T> {
  readonly #substitute: () => Promise<T> | undefined;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  constructor(result: Promise<T>, substitute: () => Promise<T> | undefined) {
    super(resolve => resolve(result));
    this.#substitute = substitute;
    void super.then(undefined, () => {});
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.#substitute()?.then(onValue, onError) ?? super.then(onValue, onError);
  }
}

/** A new promise each time: a shared one would keep all suspended handlers from being garbage collected. */
function never<T>(): Promise<T> {
  return new Promise(() => {});
}
