import { durationMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import {
  dateOf,
  earliestInstant,
  latestInstant,
  microsOf,
  microsOfMs,
  type Micros,
  type SettableClock,
} from '../core/basics/clock.ts';

/** The fake clock of one `Jobs` instance. It is frozen until you move it. */
export class TestClock {
  readonly #clock: SettableClock;

  constructor(clock: SettableClock) {
    this.#clock = clock;
  }

  /** The current time of this `Jobs` instance. */
  get now(): Date {
    return dateOf(this.#clock.now());
  }

  /** Moves the clock forward. @throws InvalidOptionError */
  advance(by: Duration): void {
    this.#set('by', this.#clock.now() + microsOfMs(durationMs(by, 'by')), by);
  }

  /** Sets the clock to a time from 1970 to 2255. It may move backward. @throws InvalidOptionError */
  set(to: Date): void {
    this.#set('to', to instanceof Date ? microsOf(to) : NaN, to);
  }

  /** Restores the instance's original clock. `testJobs`, `set` and `advance` freeze it again. */
  restore(): void {
    this.#clock.restore();
  }

  #set(option: string, now: Micros, given: unknown): void {
    if (!(now >= earliestInstant && now <= latestInstant)) {
      throw new InvalidOptionError(option, 'result in a valid Date from 1970 to 2255', given);
    }

    this.#clock.set(now);
  }
}
