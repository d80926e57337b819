import type { Clock } from './clock.ts';
import type { Micros } from './time.ts';

/** Wraps a clock so that the testing kit (`mikro-orm-jobs/testing`) can freeze it at a chosen time. */
export class SettableClock implements Clock {
  readonly #clock: Clock;
  #stoppedAt: Micros | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isStopped(): boolean {
    return this.#stoppedAt !== null;
  }

  now(): Micros {
    return this.#stoppedAt ?? this.#clock.now();
  }

  /** Freezes the clock at this time. */
  set(now: Micros): void {
    this.#stoppedAt = now;
  }

  /** Unfreezes the clock, which then follows the wrapped one again. */
  restore(): void {
    this.#stoppedAt = null;
  }
}
