import type { ConsumerStatus } from './consumer-status.ts';

/**
 * Message callbacks have no timeout and report no progress, so only a long silence distinguishes hung ones from slow
 * ones.
 */
const stalledAfterMs = 300_000;

/** Reports a consumer whose messages wait for a concurrency slot while no callback finishes. */
export class ConsumerStallWatch {
  readonly #status: ConsumerStatus;
  #timer: NodeJS.Timeout | null = null;

  constructor(status: ConsumerStatus) {
    this.#status = status;
  }

  setWaiting(isWaiting: boolean): void {
    if (isWaiting) {
      this.#timer ??= setTimeout(() => this.#status.stalled(), stalledAfterMs).unref();
    } else {
      this.reset();
    }
  }

  reset(): void {
    if (this.#timer !== null) {
      clearTimeout(this.#timer);
      this.#timer = null;
      this.#status.moving();
    }
  }
}
