import type { Clock } from '../../src/index.ts';

/** Starts in the past and is fast-forwarded, so that a new shop already has a history. */
export class ShopClock implements Clock {
  readonly #openedAt = performance.now();
  #atOpening: number;

  /** @param behindMs how long before `today` the clock starts */
  constructor(today: Date, behindMs: number) {
    this.#atOpening = today.getTime() - behindMs;
  }

  advance(ms: number): void {
    this.#atOpening += ms;
  }

  /** In microseconds. */
  now(): number {
    return Math.round((this.#atOpening + performance.now() - this.#openedAt) * 1000);
  }
}
