import { epochMsOf, type Instant } from '../input/instant.ts';
import { InvalidOptionError } from './errors.ts';
import { temporalTypeOf } from './time-mistakes.ts';

/** A timestamp in integer microseconds since the Unix epoch. It is a safe integer until the year 2255. */
export type Micros = number;

/** The earliest time that the timestamp columns can hold. */
export const earliestInstant: Micros = 0;
/** The latest time that the timestamp columns can hold: 2255-01-01T00:00:00Z, which is below 2^53 microseconds. */
export const latestInstant: Micros = Date.UTC(2255, 0, 1) * 1000;

export function isInstant(value: unknown): value is Instant {
  return value instanceof Date || ['Instant', 'ZonedDateTime'].includes(temporalTypeOf(value));
}

/** Converts an `Instant` to microseconds. Returns null for other values, and outside the columns' range. */
export function instantOf(value: unknown): Micros | null {
  const instant = isInstant(value) ? microsOf(value) : NaN;
  return instant >= earliestInstant && instant <= latestInstant ? instant : null;
}

/** Converts a `Date` or `Temporal` value to microseconds since the Unix epoch, in whole milliseconds. */
export function microsOf(instant: Instant): Micros {
  return epochMsOf(instant) * 1000;
}

export const dateOf = (instant: Micros): Date => new Date(Math.floor(instant / 1000));
export const microsOfMs = (ms: number): Micros => Math.round(ms * 1000);

/** The elapsed time in ms, clamped to 0 because the clocks of two processes may disagree. */
export function msBetween(from: Micros, to: Micros): number {
  return Math.max(0, to - from) / 1000;
}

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

export function soonest(times: ReadonlyArray<Micros | null>): Micros | null {
  return times.reduce((first, time) => (first === null || (time !== null && time < first) ? time : first), null);
}
