import { setTimeout as delay } from 'node:timers/promises';
import { microsOfMs, uptime, type Clock, type Micros } from '../basics/clock.ts';
import type { Logger } from '../basics/logger.ts';

const toleranceMs = 60_000;
/** A clock jump that lasts this long is accepted: the clock was corrected, or the machine had been asleep. */
const suspensionMs = 3_600_000;

/**
 * Suspends pruning (the deletion of expired rows) after the wall clock has jumped over a minute ahead of the monotonic
 * clock, until it jumps back or an hour has passed. Pruning by a wrong clock deletes the rows that deduplicate
 * requests. A jump back only delays pruning.
 */
export class ClockJumpGuard {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #monotonic: Clock;
  /** Wall clock minus monotonic clock, at construction or at the last accepted jump. Jumps are measured against it. */
  #offset: Micros;
  /** When the suspension began, by the monotonic clock. */
  #suspendedAt: Micros | null = null;

  constructor(clock: Clock, logger: Logger, monotonic: Clock = uptime) {
    this.#clock = clock;
    this.#logger = logger;
    this.#monotonic = monotonic;
    this.#offset = clock.now() - monotonic.now();
  }

  /** The time to prune by; null while pruning is suspended. */
  async now(): Promise<Micros | null> {
    const now = this.#clock.now();
    const up = this.#monotonic.now();
    const jumpMs = Math.round((now - up - this.#offset) / 1000);
    if (jumpMs <= toleranceMs) {
      this.#suspendedAt = null;
      return now;
    }

    const isAccepted =
      this.#suspendedAt === null ? await this.#standsStill() : up - this.#suspendedAt >= microsOfMs(suspensionMs);
    if (isAccepted) {
      this.#offset = now - up;
      this.#suspendedAt = null;
      return now;
    }

    this.#suspend(up, jumpMs);
    return null;
  }

  /** Detects a frozen test clock. Tests advance it to make rows expire, which must not suspend pruning. */
  async #standsStill(): Promise<boolean> {
    // Several samples, because the test may move it again during one.
    for (let sample = 0; sample < 5; sample++) {
      const before = this.#clock.now();
      await delay(5);
      if (this.#clock.now() === before) {
        return true;
      }
    }

    return false;
  }

  #suspend(up: Micros, jumpMs: number): void {
    if (this.#suspendedAt === null) {
      this.#suspendedAt = up;
      this.#logger.warn(
        { event: 'clock_jumped', jumpMs },
        `the clock jumped ${jumpMs} ms ahead; pruning is suspended until it is set back, or for an hour`,
      );
    }
  }
}
