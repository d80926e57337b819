import { AttemptAbortedError, type AbortWhy } from '../../core/attempts/abort-reason.ts';
import type { Attempt, AttemptRef } from '../../core/contracts/attempt.ts';
import { StaleAttemptError, type JobsError } from '../../core/basics/errors.ts';
import { longestTimerMs } from '../../core/basics/duration.ts';
import { AttemptProgress } from './attempt-progress.ts';

/** An attempt from its start until its outcome is decided: its signal, its time limit, its progress. */
export class RunningAttempt {
  readonly attempt: Attempt;
  readonly progress = new AttemptProgress();
  readonly #aborts: AttemptAbortedError[] = [];
  /** Made when somebody looks at the signal, or fires it. */
  #made: AbortController | null = null;
  #timeout: NodeJS.Timeout | undefined;
  #phase: 'running' | 'completing' | 'settling' | 'over' = 'running';
  #cut: AbortController | null = null;
  #abandonment: AbortController | null = null;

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
    return (this.#made ??= new AbortController());
  }

  /** Whether its outcome is decided or taken from it: nothing that the handler still does changes anything. */
  get isOver(): boolean {
    return this.#phase === 'over';
  }

  /** Whether its `job.transactional` is at work. */
  get isCompleting(): boolean {
    return this.#phase === 'completing' || this.isSettling;
  }

  /** Whether `job.transactional` is about to settle it, so that only that call can tell "ended" from "lost". */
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

  wasAborted(why: AbortWhy): boolean {
    return this.#aborts.some(reason => reason.why === why);
  }

  /**
   * Fires the signal. All reasons are remembered, as the outcome goes by their rank; the signal keeps the first one. When it is
   * over it still fires, as the handler may be at work after `transactional`, but no longer counts.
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
      this.#cut?.abort(reason);
    }

    return reason;
  }

  /** Fires the signal because the attempt no longer owns its job. */
  lose(cause?: JobsError): AttemptAbortedError {
    const { scope, id, attempt } = this.attempt;
    return this.abort('lost', cause ?? new StaleAttemptError({ scope, id }, attempt));
  }

  /**
   * @param ms at most 2^31-1, as definitions and submissions guarantee
   * @returns fires when the handler is abandoned, because it is still running `graceMs` after the timeout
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
      // A commit that is under way gets a second grace period, so that its job isn't reported as both failed and succeeded.
      afterGrace(() => (this.isSettling ? afterGrace(abandon) : abandon()));
      if (!this.isOver) {
        this.abort('timed_out');
      }
    }, ms);

    return abandonment.signal;
  }

  /**
   * What was aborted before doesn't cut it: a handler that begins it after its time may still save what it has.
   *
   * @returns fires when it can't complete the job any more: its time is up, a cancel was requested, the job is lost. Not for a stop: until
   *   its grace is over, when the job is lost, the work may end.
   */
  beginCompleting(): AbortSignal {
    this.#phase = 'completing';
    this.#cut = new AbortController();

    return this.#cut.signal;
  }

  /** From here on the database decides. */
  beginSettling(): void {
    this.#phase = 'settling';
  }

  failCompleting(): void {
    if (!this.isOver) {
      this.#phase = 'running';
    }
  }

  /** `job.transactional` has settled it. The time limit stays, because the handler still holds its slot. */
  complete(): void {
    this.#phase = 'over';
  }

  end(): void {
    this.#phase = 'over';
    clearTimeout(this.#timeout);
  }
}
