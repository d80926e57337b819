import { msBetween, uptime, type Micros } from '../../core/basics/clock.ts';

/** Measures how long timers couldn't fire: the event loop was blocked, or the process was suspended. */
export class EventLoopMonitor {
  readonly #thresholdMs: number;
  readonly #onStall: (blockedMs: number) => void;
  readonly #timer: NodeJS.Timeout;
  #checkedAt: Micros = uptime.now();

  /** @param onStall called after a stall of at least `thresholdMs`, with a duration that is at most 500 ms too long */
  constructor(thresholdMs: number, onStall: (blockedMs: number) => void) {
    this.#thresholdMs = thresholdMs;
    this.#onStall = onStall;
    this.#timer = setInterval(() => this.check(), Math.min(thresholdMs / 10, 500)).unref();
  }

  /** Checks for a stall now. Call it from timers that may fire before the monitor's own after a stall. */
  check(): void {
    const now = uptime.now();
    const blockedMs = Math.round(msBetween(this.#checkedAt, now));
    this.#checkedAt = now;

    if (blockedMs >= this.#thresholdMs) {
      this.#onStall(blockedMs);
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
