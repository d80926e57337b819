import { AmbientTransactionError, AttemptSettledError } from '../../core/basics/errors.ts';
import { ResultInvalidError, SnoozeError } from '../../core/basics/handler-errors.ts';
import { dateOf, msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import { StepError } from '../../core/job/steps.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { SteppedAttempt, StepParts } from './step-parts.ts';

/** One call of a step method. */
export interface StepCall {
  readonly method: string;
  readonly name: string;
  readonly is: 'work' | 'transaction' | 'wait';
}

/** What a step returns in place of a value to end the attempt with a snooze. */
export class Suspension {
  readonly until: Micros;
  /** Whether the job's due time is stored already, and may have been advanced since. */
  readonly isArmed: boolean;

  constructor(until: Micros, isArmed = false) {
    this.until = until;
    this.isArmed = isArmed;
  }
}

class CutShort extends Error {}

/** SQLite and the memory store never wait for I/O, so a run of steps would keep leases from being renewed. */
const maxBlockingMs = 10;

const enclosingCall = new AsyncVariable<StepCall>();

/** Decides which step calls of an attempt may begin, and ends the attempt after those in flight. */
export class StepSequence {
  readonly #run: SteppedAttempt;
  readonly #parts: Pick<StepParts, 'clock' | 'stopping'>;
  readonly #inFlight = new Map<StepCall, Promise<unknown>>();
  #phase: 'handling' | 'ending' | 'ended' = 'handling';
  #failure: { readonly error: unknown } | null = null;
  #suspension: Suspension | null = null;
  #snooze: SnoozeError | null = null;
  #leaveHandler: () => void = () => {};
  #yieldedAt = uptime.now();

  constructor(run: SteppedAttempt, parts: Pick<StepParts, 'clock' | 'stopping'>) {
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

  get hasFailed(): boolean {
    return this.#failure !== null;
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
      if (!(this.#failure?.error instanceof ResultInvalidError)) {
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
    this.#failure ??= { error };
    return error;
  }

  /** Runs a step. The promise never settles if the attempt is suspended, and its rejection counts as handled. */
  call<T>(call: StepCall, step: () => Promise<T | Suspension>): Promise<T> {
    return this.#admitted(call, () => {
      const result = enclosingCall.run(call, async () => {
        // The callback must find this call among those in flight.
        await Promise.resolve();
        return this.#track(call, step);
      });
      this.#inFlight.set(call, result);

      return result.then(value => (value instanceof Suspension ? never<T>() : value));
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
    return this.#parts.stopping?.aborted ? new Suspension(this.#parts.clock.now()) : null;
  }

  /**
   * Call when the callback of a step or page has returned. After an abort it may have done only part of its work, as
   * with `Promise.allSettled()`, so it must run again.
   */
  throwIfCutShort(): void {
    if (this.#run.isSignalUsed && this.#run.signal.aborted) {
      this.throwIfAborted();
      throw new CutShort();
    }
  }

  /** Turns a step that a shutdown has cut short into a suspension, and rethrows any other error. */
  suspendIfCutShort(error: unknown): Suspension {
    if (error instanceof CutShort) return new Suspension(this.#parts.clock.now());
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
        this.#suspension ??= value;
        this.#leaveHandler();
      }
      return value;
    } catch (error) {
      throw this.fail(error);
    } finally {
      this.#inFlight.delete(call);
    }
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

/** A new promise each time: a shared one would keep all suspended handlers from being garbage collected. */
function never<T>(): Promise<T> {
  return new Promise(() => {});
}
