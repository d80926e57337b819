import type { Duration } from '../core/basics/duration.ts';
import { ExecutorStalledError } from '../core/basics/errors.ts';
import type { DueLanes } from '../core/contracts/claims.ts';
import type { SettleAnswer } from '../core/contracts/job-store.ts';
import type { PollAnswer } from '../core/contracts/store.ts';
import type { Ended } from './attempts/settler.ts';

/** The options of `Executor.runUntilIdle()`. */
export interface RunUntilIdleOptions {
  /**
   * How long after the call the executor stops claiming jobs. It then shuts down as with `stop()`, which may take
   * `drainTimeout` + `abortGrace` + 2 s.
   * @default no limit
   */
  readonly timeout?: Duration;
}

/** The outcomes that `Executor.runUntilIdle()` stored. Snoozed, cancelled and interrupted attempts aren't counted. */
export interface RunUntilIdleResult {
  readonly succeeded: number;
  /** Jobs that failed permanently. */
  readonly failed: number;
  /** Attempts that failed and will be retried. */
  readonly rescheduled: number;
  /** Whether the call's `timeout` expired before the executor was idle, so that due jobs may be left. */
  readonly timedOut: boolean;
}

/** Long enough for a database restart or failover, and for a call that waits for `connectionTimeout`. */
const stalledAfterMs = 60_000;

/** One call of `runUntilIdle()`: it detects when the executor is idle or stalled, and counts outcomes. */
export class IdleRun {
  readonly #counts = { succeeded: 0, failed: 0, rescheduled: 0 };
  readonly #idle = new AbortController();
  readonly #ended = new AbortController();
  #isTimedOut = false;
  #isStalled = false;
  #stallTimer: NodeJS.Timeout | undefined;
  /** Set if the latest claim failed. */
  #claimFailure: ErrorOptions | undefined;

  /** Aborted when the executor is idle. It claims nothing after that. */
  get idle(): AbortSignal {
    return this.#idle.signal;
  }

  /** Aborted when the executor should stop, or is stopping. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** @throws ExecutorStalledError */
  result(): RunUntilIdleResult {
    if (this.#isStalled) {
      throw new ExecutorStalledError(this.#claimFailure);
    }

    return Object.freeze({ ...this.#counts, timedOut: this.#isTimedOut });
  }

  /**
   * Call at the start, when a handler begins or ends, when an outcome is stored, and when the lease is lost or regained.
   * While no handler runs, the executor waits only for the database, so one timer covers calls that fail or hang.
   */
  progressed({ isHandling }: { readonly isHandling: boolean }): void {
    clearTimeout(this.#stallTimer);
    if (!isHandling && !this.ended.aborted) {
      this.#stallTimer = setTimeout(() => {
        this.#isStalled = !this.idle.aborted;
        this.end();
      }, stalledAfterMs);
    }
  }

  end(): void {
    clearTimeout(this.#stallTimer);
    this.#ended.abort();
  }

  timeOut(): void {
    this.#isTimedOut = !this.idle.aborted;
    this.end();
  }

  /**
   * Sends a claim. The executor is idle if a poll of all lanes finds nothing, and began after the last outcome was
   * stored: an earlier one may miss the jobs that this outcome queued, such as dependent jobs.
   *
   * @param isBusy whether the executor has attempts that are claimed, running, or whose outcomes aren't stored yet
   */
  async claim(lanes: DueLanes, isBusy: boolean, send: () => Promise<PollAnswer | null>): Promise<PollAnswer | null> {
    if (this.idle.aborted) {
      return null;
    }

    const answer = await send().catch((cause: unknown) => {
      this.#claimFailure = { cause };
      throw cause;
    });
    if (answer !== null) {
      this.#claimFailure = undefined;
    }
    if (lanes === 'anywhere' && !isBusy && answer?.attempts.length === 0 && !answer.isContended) {
      this.#idle.abort();
    }

    return answer;
  }

  settled({ settlement }: Ended, answer: SettleAnswer): void {
    const state = answer.answer === 'settled' ? answer.state : null;
    if (state === 'succeeded' || state === 'failed') {
      this.#counts[state]++;
    } else if (state === 'interrupted' && settlement.outcome === 'failed') {
      this.#counts.failed++;
    } else if (state === 'queued' && settlement.outcome === 'rescheduled') {
      this.#counts.rescheduled++;
    }
  }

  expired(): void {
    this.#counts.failed++;
  }

  /** Call for each attempt that `job.transactional()` has settled. */
  completed(): void {
    this.#counts.succeeded++;
  }
}
