import { InvalidOptionError } from './errors.ts';
import type { Micros } from './time.ts';

/** The library's time source, for due times, leases and timestamps. The database's clock is never used. */
export interface Clock {
  /** The current wall-clock time, in microseconds since the Unix epoch. */
  now(): Micros;
}

/** The wall time of this process, with the millisecond resolution that JavaScript has. */
export const systemClock: Clock = { now: () => Date.now() * 1000 };

/** A monotonic clock: the time since this process started. It can't be set, and is unrelated to the wall clock. */
export const uptime: Clock = { now: () => Math.round(performance.now() * 1000) };

/** @throws InvalidOptionError unless `clock.now()` returns integer microseconds */
export function checkedClock(clock: Clock): Clock {
  if (typeof clock?.now !== 'function' || !Number.isSafeInteger(clock.now())) {
    throw new InvalidOptionError(
      'clock',
      'have a `now()` that returns integer microseconds since the Unix epoch',
      clock,
    );
  }

  return clock;
}

const secondInMicros = 1_000_000;

/**
 * Generates creation timestamps that increase strictly within this process, so that jobs sort in creation order. It
 * never runs more than a second ahead of the wall clock: if that is set back, it follows.
 */
export class CreationClock implements Clock {
  readonly #clock: Clock;
  #last = -1;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The unadjusted wall-clock time, for comparing due times. */
  now(): Micros {
    return this.#clock.now();
  }

  /** Returns a timestamp later than the previous one. */
  next(): Micros {
    return this.nextOf(1);
  }

  /** Reserves `count` timestamps, one microsecond apart, and returns the first. */
  nextOf(count: number): Micros {
    const now = this.#clock.now();
    const isAhead = this.#last >= now && this.#last - now < secondInMicros;
    const first = isAhead ? this.#last + 1 : now;
    this.#last = first + count - 1;

    return first;
  }
}
