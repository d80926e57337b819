import { AttemptAbortedError, type AbortWhy } from '../../core/attempts/handler.ts';
import type { Attempt, AttemptRef } from '../../core/contracts/attempt.ts';
import { StaleAttemptError, type JobsError } from '../../core/basics/errors.ts';
import { longestTimerMs } from '../../core/basics/duration.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { AttemptProgress } from './attempt-progress.ts';

/** The state of an attempt from its start until its outcome is decided: abort signal, timeout and progress. */
export class RunningAttempt {
  readonly attempt: Attempt;
  readonly progress = new AttemptProgress();
  /** Whether the handler or its middleware has read `job.signal`, so that an abort may cut its work short. */
  isSignalUsed = false;
  readonly #aborts: AttemptAbortedError[] = [];
  /** Created lazily, when the signal is first read or aborted. */
  #lazyController: AbortController | null = null;
  #timeout: NodeJS.Timeout | undefined;
  #phase: 'running' | 'completing' | 'settling' | 'over' = 'running';
  #transactionAbort: AbortController | null = null;
  #abandonment: AbortController | null = null;
  #steppedAt: Micros | null = null;

  constructor(attempt: Attempt) {
    this.attempt = attempt;
  }

  get ref(): AttemptRef {
    const { scope, id, attempt, token } = this.attempt;
    return { scope, id, attempt, token };
  }

  get token(): string {
    return this.attempt.token;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get #controller(): AbortController {
    return (this.#lazyController ??= new AbortController());
  }

  /** Whether the outcome is decided or the attempt was given up. The handler can no longer affect it. */
  get isOver(): boolean {
    return this.#phase === 'over';
  }

  /** Whether `job.transactional()` is running. */
  get isCompleting(): boolean {
    return this.#phase === 'completing' || this.isSettling;
  }

  /**
   * Whether `job.transactional()` is storing the attempt's outcome. If the store then reports the attempt as ended,
   * only that call knows whether it ended the attempt itself or the job was lost.
   */
  get isSettling(): boolean {
    return this.#phase === 'settling';
  }

  /** Whether the executor has stopped waiting for its handler. */
  get isAbandoned(): boolean {
    return this.#abandonment?.signal.aborted ?? false;
  }

  get hasTimeout(): boolean {
    return this.#abandonment !== null;
  }

  /** When it last completed a step, page or wait. */
  get steppedAt(): Micros | null {
    return this.#steppedAt;
  }

  wasAborted(why: AbortWhy): boolean {
    return this.#aborts.some(reason => reason.why === why);
  }

  /**
   * Aborts the signal. All reasons are recorded, because `verdictFor()` picks the outcome from them; the signal keeps
   * the first. After the attempt is over, the signal still fires, as the handler may keep running after
   * `transactional()`, but the reason isn't recorded.
   */
  abort(why: AbortWhy, cause?: JobsError): AttemptAbortedError {
    const { scope, id, attempt } = this.attempt;
    const known = this.#aborts.find(reason => reason.why === why);
    const reason = known ?? new AttemptAbortedError({ scope, id }, attempt, why, { cause });

    if (known === undefined && !this.isOver) {
      this.#aborts.push(reason);
    }
    this.#controller.abort(reason);
    if (why !== 'stopped') {
      this.#transactionAbort?.abort(reason);
    }

    return reason;
  }

  /** Aborts the signal because the attempt no longer owns its job. */
  lose(cause?: JobsError): AttemptAbortedError {
    const { scope, id, attempt } = this.attempt;
    return this.abort('lost', cause ?? new StaleAttemptError({ scope, id }, attempt));
  }

  /**
   * @param ms the job's `timeout`, already validated to be at most 2^31-1, the longest delay of `setTimeout`
   * @returns a signal that fires when the handler is abandoned, because it is still running `graceMs` after the timeout
   */
  limitTime(ms: number, graceMs: number): AbortSignal {
    const abandonment = (this.#abandonment = new AbortController());
    const afterGrace = (then: () => void) => (this.#timeout = setTimeout(then, Math.min(graceMs, longestTimerMs)));
    const abandon = () => {
      const reason = this.abort('timed_out');
      this.end();
      abandonment.abort(reason);
    };

    this.#timeout = setTimeout(() => {
      // A commit in progress gets a second grace period, so that its job isn't reported as both failed and succeeded.
      afterGrace(() => (this.isSettling ? afterGrace(abandon) : abandon()));
      if (!this.isOver) {
        this.abort('timed_out');
      }
    }, ms);

    return abandonment.signal;
  }

  /** Restarts the timeout, unless it has expired. */
  stepped(now: Micros): void {
    this.#steppedAt = now;
    if (!this.isOver && !this.wasAborted('timed_out')) {
      this.#timeout?.refresh();
    }
  }

  /**
   * @returns a signal that fires when the transaction must no longer commit: on a timeout, a cancel request or the loss
   *   of the job. A shutdown fires it only after the grace period, when the job is lost.
   */
  beginTransaction(): AbortSignal {
    this.#transactionAbort = new AbortController();
    return this.#transactionAbort.signal;
  }

  /**
   * Marks the start of `job.transactional()`. Earlier aborts don't affect the transaction, so a handler can still save
   * its work after a timeout.
   *
   * @returns the signal of `beginTransaction`
   */
  beginCompleting(): AbortSignal {
    this.#phase = 'completing';
    return this.beginTransaction();
  }

  /**
   * Call before `job.transactional()` stores the job's success. From here on, that write's result decides the outcome.
   */
  beginSettling(): void {
    this.#phase = 'settling';
  }

  failCompleting(): void {
    if (!this.isOver) {
      this.#phase = 'running';
    }
  }

  /**
   * `job.transactional()` has settled the attempt. The timeout stays armed: the handler still counts against the
   * executor's concurrency.
   */
  complete(): void {
    this.#phase = 'over';
  }

  end(): void {
    this.#phase = 'over';
    clearTimeout(this.#timeout);
  }
}
