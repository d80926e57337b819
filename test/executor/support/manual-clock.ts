import type { Clock, Micros } from '../../../src/core/basics/clock.ts';

/** A clock that moves only when the test moves it. */
export class ManualClock implements Clock {
  #now: Micros = Date.UTC(2026, 0, 1) * 1000;

  now(): Micros {
    return this.#now;
  }

  advance(ms: number): void {
    this.#now += ms * 1000;
  }
}
