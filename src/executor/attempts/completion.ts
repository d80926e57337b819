import { AttemptMissingError, AttemptSettledError } from '../../core/basics/errors.ts';
import type { Settlement } from '../../core/contracts/attempt.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { ExecutorEnvironment } from '../../core/contracts/executor-environment.ts';
import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import { firstLineOf } from '../../core/basics/text.ts';
import type { Outcome } from '../../core/attempts/settlement.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import type { Clock } from '../../core/basics/clock.ts';
import { eventAttempt } from '../../core/events/events.ts';
import type { RunningAttempt } from './running-attempt.ts';
import { settledEvent } from './attempt-events.ts';
import type { Ending } from './verdict.ts';

/** Writes with the transaction's store, after the flush. */
type BeforeSettle = (store: object) => Promise<void>;

/**
 * Implements `job.transactional()`: commits the handler's writes and the attempt's settlement (its stored outcome) in
 * one transaction, at most once per attempt.
 */
export class Completion<Em> {
  readonly #run: RunningAttempt;
  readonly #environment: ExecutorEnvironment<Em>;
  readonly #decide: (outcome: Outcome) => Settlement;
  readonly #events: EventStream;
  readonly #clock: Clock;
  #committing: Promise<unknown> | null = null;
  #isCommitted = false;
  #hasHandlerEnded = false;
  #failure: Ending | null = null;
  #settlement: Settlement | null = null;

  constructor(
    run: RunningAttempt,
    environment: ExecutorEnvironment<Em>,
    decide: (outcome: Outcome) => Settlement,
    { events, clock }: { readonly events: EventStream; readonly clock: Clock },
  ) {
    this.#run = run;
    this.#environment = environment;
    this.#decide = decide;
    this.#events = events;
    this.#clock = clock;
  }

  get isCommitted(): boolean {
    return this.#isCommitted;
  }

  /**
   * To be called when the handler has ended.
   *
   * @returns a promise that resolves when the transaction has ended, even if the handler didn't await it; null if there
   *   was no transaction
   */
  handlerEnded(): Promise<unknown> | null {
    this.#hasHandlerEnded = true;
    return this.#committing?.catch(() => {}) ?? null;
  }

  /** @throws as a rejection, the errors documented on `RunningJob.transactional` */
  transactional<T>(em: Em, work: (em: Em) => Promise<T>, beforeSettle?: BeforeSettle): Promise<T> {
    const result = this.#begin(em, work, beforeSettle);
    // A handler that doesn't await it must not end the process with an unhandled rejection; its attempt fails visibly.
    result.catch(() => {});

    return result;
  }

  /** Returns how the handler ended, or the transaction's failure, which counts even if the handler swallowed it. */
  endingWith(ending: Ending): Ending {
    const isSwallowed = ending.kind === 'returned' || this.#failure?.kind === 'result_invalid';

    return this.#failure !== null && isSwallowed ? this.#failure : ending;
  }

  async #begin<T>(em: Em, work: (em: Em) => Promise<T>, beforeSettle?: BeforeSettle): Promise<T> {
    const { scope, id, attempt } = this.#run.attempt;
    if (this.#run.wasAborted('lost')) {
      throw this.#run.lose();
    }
    const hasBegun = this.#run.isCompleting || this.#failure !== null;
    if (hasBegun || this.#hasHandlerEnded || this.#run.isOver) {
      throw new AttemptSettledError({ scope, id }, attempt, '`transactional()`', this.#whyTooLate(), {
        cause: this.#failure?.kind === 'threw' ? this.#failure.error : undefined,
      });
    }

    this.#committing = this.#commit(em, work, beforeSettle);
    return (await this.#committing) as T;
  }

  async #commit<T>(em: Em, work: (em: Em) => Promise<T>, beforeSettle?: BeforeSettle): Promise<T> {
    const transactionAbort = this.#run.beginCompleting();

    try {
      const settle = async (store: Pick<JobStore, 'settle'>, value: T) => {
        if (beforeSettle) await beforeSettle(store);
        await this.#settle(store, value, transactionAbort);
      };
      const result = await this.#environment.transactional(em, work, settle, transactionAbort);
      this.#isCommitted = true;
      this.#run.complete();
      this.#emitSettled();

      return result;
    } catch (thrown) {
      // After an abort, the error of the cancelled statement is only a symptom: report the abort reason.
      const error: unknown = transactionAbort.aborted ? transactionAbort.reason : thrown;
      this.#failure ??= { kind: 'threw', error };
      this.#run.failCompleting();
      throw error;
    }
  }

  /** Stores the job's success in the transaction. Throws for any other outcome, so that the transaction rolls back. */
  async #settle(store: Pick<JobStore, 'settle'>, value: unknown, transactionAbort: AbortSignal): Promise<void> {
    transactionAbort.throwIfAborted();
    this.#run.beginSettling();
    const settlement = this.#decide({ kind: 'returned', value });
    if (settlement.outcome !== 'succeeded') {
      const why = 'error' in settlement ? firstLineOf(settlement.error)?.replace(/^\w+: /, '') : '';
      const error = new ResultInvalidError(
        `The callback of \`job.transactional()\` returned an invalid result, so its transaction was rolled back. ${why}`,
      );
      // Not the value: if it were valid on a second check, the job would succeed without its writes.
      this.#failure = { kind: 'result_invalid', error };
      throw error;
    }

    this.#settlement = settlement;
    const [settled] = await store.settle([settlement]);
    if (settled?.answer === 'settled') {
      if (settled.state !== 'succeeded') {
        throw this.#run.abort('cancelled');
      }
      return;
    }

    if (settled?.answer === 'attempt_missing') {
      const { scope, id, attempt } = this.#run.attempt;
      this.#events.emit({ event: 'attempt_missing', ...eventAttempt(this.#run.attempt) });
      throw this.#run.lose(new AttemptMissingError({ scope, id }, attempt));
    }

    this.#events.emit({ event: 'attempt_lost', ...eventAttempt(this.#run.attempt) });
    throw this.#run.lose();
  }

  #whyTooLate(): string {
    if (this.#isCommitted) {
      return 'was settled';
    }
    if (this.#run.isAbandoned) {
      return 'was abandoned after its timeout';
    }
    if (this.#failure !== null) {
      return 'had failed in an earlier `transactional()` call';
    }

    return this.#run.isCompleting ? 'had already called `transactional()`' : 'had ended with its handler';
  }

  #emitSettled(): void {
    if (this.#events.isHeard) {
      const ended = { attempt: this.#run.attempt, settlement: this.#settlement!, endedAt: this.#clock.now() };
      this.#events.emit(settledEvent(ended, 'succeeded'));
    }
  }
}
