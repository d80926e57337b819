import type { ClaimAnswer } from '../../core/contracts/job-store.ts';
import { Backoff } from '../../core/loops/backoff.ts';

/**
 * Tracks whether a concurrency limit is blocking jobs. If so, wakes the poller whenever a job ends, as that may free
 * capacity. Many executors are notified when a job ends elsewhere, but few get the capacity, so the others back off.
 */
export class RoomWatch {
  readonly #look: () => void;
  readonly #vainLooks = new Backoff(10, 250);
  #isHeldBack = false;
  /** A wake-up requested while no job was known to be blocked. The in-flight claim may still see the limit reached. */
  #postponed: (() => void) | null = null;
  #pauseMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(look: () => void) {
    this.#look = look;
  }

  /** A job has ended in this process. */
  endedHere(): void {
    this.#heed(this.#look);
  }

  /** A job has ended in another process. */
  endedElsewhere(): void {
    this.#heed(() => this.#lookAfterPause());
  }

  /** Call when a claim starts. It sees all jobs that ended earlier, so no deferred wake-up is needed. */
  claiming(): void {
    this.#postponed = null;
  }

  /** Call with the result of each full poll, but not of a claim from notified lanes. */
  claimed({ attempts, isHeldBack }: ClaimAnswer): void {
    this.#isHeldBack = isHeldBack;
    if (isHeldBack && attempts.length === 0) {
      this.#pauseMs = this.#vainLooks.next();
    } else {
      this.#vainLooks.reset();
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

  #heed(look: () => void): void {
    if (this.#isHeldBack) {
      look();
    } else {
      this.#postponed = look;
    }
  }

  #lookAfterPause(): void {
    if (this.#pauseMs === 0) {
      return this.#look();
    }

    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#look();
    }, this.#pauseMs);
  }
}
