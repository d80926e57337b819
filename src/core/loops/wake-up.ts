import { sleep } from './sleep.ts';

/** Lets a loop sleep until it is notified. A notification before `wait()` is kept, and ends that wait immediately. */
export class WakeUp {
  #isPending = false;
  #wake: (() => void) | null = null;

  /** Only sets a flag and resolves a promise, so the waiter resumes in its own async context, not the caller's. */
  notify(): void {
    this.#isPending = true;
    this.#wake?.();
  }

  /** Whether `notify()` was called since the last `clear()`. */
  get isPending(): boolean {
    return this.#isPending;
  }

  /** Discards the pending notification. Call it before polling, so that a notification during the poll isn't lost. */
  clear(): void {
    this.#isPending = false;
  }

  /** Resolves on a notification, on abort, or after `ms` (null: no timeout). Supports one waiter at a time. */
  async wait(ms: number | null, signal: AbortSignal): Promise<void> {
    if (!this.#isPending) {
      await sleep(ms, signal, wake => (this.#wake = wake));
      this.#wake = null;
    }
  }
}
