import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import { Backoff } from '../../core/loops/waiting.ts';

/**
 * Tracks whether the concurrency limit of a queue or key is blocking jobs. If so, wakes the poller (the executor's claim loop)
 * whenever a job ends, as that may free capacity. Many executors are notified when a job ends elsewhere, but few get
 * the capacity, so the others back off.
 */
export class CapacityWatch {
  readonly #wake: () => void;
  readonly #emptyPolls = new Backoff(10, 250);
  #isHeldBack = false;
  /**
   * A wake-up requested while no job was known to be blocked. It runs if the claim in flight then reports blocked jobs,
   * because that claim may have counted the job that has just ended.
   */
  #postponed: (() => void) | null = null;
  #pauseMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** A job of this executor has ended. */
  endedHere(): void {
    this.#wakeIfHeldBack(this.#wake);
  }

  /** A notification says that a job has ended, in any process. */
  endedElsewhere(): void {
    this.#wakeIfHeldBack(() => this.#wakeAfterPause());
  }

  /** Call when a claim starts. It sees all jobs that ended earlier, so no deferred wake-up is needed. */
  claiming(): void {
    this.#postponed = null;
  }

  /**
   * Call with the result of each claim that searched all of the executor's queues, but not of a claim limited to the
   * lanes (queue + name + version + priority) that a notification has named.
   */
  claimed({ attempts, isHeldBack }: ClaimAnswer): void {
    this.#isHeldBack = isHeldBack;
    if (isHeldBack && attempts.length === 0) {
      this.#pauseMs = this.#emptyPolls.next();
    } else {
      this.#emptyPolls.reset();
      this.#pauseMs = 0;
    }

    if (isHeldBack) {
      this.#postponed?.();
    }
  }

  /** Stops waking the poller. */
  close(): void {
    this.#isHeldBack = false;
    clearTimeout(this.#timer);
  }

  #wakeIfHeldBack(wake: () => void): void {
    if (this.#isHeldBack) {
      wake();
    } else {
      this.#postponed = wake;
    }
  }

  #wakeAfterPause(): void {
    if (this.#pauseMs === 0) {
      return this.#wake();
    }

    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#wake();
    }, this.#pauseMs);
  }
}
