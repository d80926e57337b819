import { dateOf, microsOf, microsOfMs, type Clock, type Micros } from '../core/basics/clock.ts';

/** A fake clock that moves only when it is told to. Every store under test reads the time from one. */
export class ManualClock implements Clock {
  #now: Micros;

  /** @param start @default 2030-01-01T00:00:00Z */
  constructor(start = new Date('2030-01-01T00:00:00Z')) {
    this.#now = microsOf(start);
  }

  now(): Micros {
    return this.#now;
  }

  /** Returns the current time as a `Date`. */
  date(): Date {
    return dateOf(this.#now);
  }

  /** Advances the clock by `ms` milliseconds. */
  advance(ms: number): void {
    this.#now += microsOfMs(ms);
  }

  /** Sets the clock, in microseconds since the Unix epoch. */
  set(now: Micros): void {
    this.#now = now;
  }
}
