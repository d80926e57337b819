import { microsOfMs, type Micros } from '../basics/time.ts';
import type { Limit } from '../job/limit.ts';

/** What counts against the limits of a key. Jobs of all scopes, queues and definitions count. */
export interface KeyLoad {
  readonly running: number;
  /** The starts later than `rateWindowStart()`, but only the newest `rate.max` of them. 0 without a rate limit. */
  readonly starts: number;
  /** The earliest of the starts that are counted in `starts`; null if there is none. */
  readonly oldestStartAt: Micros | null;
}

export interface KeyCapacity {
  /** How many more jobs may start now; `Infinity` without limits. */
  readonly room: number;
  /** The limit that leaves no room. If both do, `concurrency`, because nobody can tell when that ends. */
  readonly full: 'concurrency' | 'rate' | null;
  /** When the rate limit allows the next start; null unless the rate is used up. */
  readonly nextStartAt: Micros | null;
}

/**
 * How many jobs of a key may start, and when the next may. Whether the key is paused, and which job of an ordered key is
 * first, is for the caller to check.
 *
 * @param limit the result of `effectiveLimit()`
 */
export function keyCapacity({ concurrency, rate }: Limit, { running, starts, oldestStartAt }: KeyLoad): KeyCapacity {
  const places = Math.max((concurrency ?? Infinity) - running, 0);
  const startsLeft = Math.max((rate?.max ?? Infinity) - starts, 0);

  return {
    room: Math.min(places, startsLeft),
    full: places === 0 ? 'concurrency' : startsLeft === 0 ? 'rate' : null,
    nextStartAt: startsLeft === 0 ? oldestStartAt! + microsOfMs(rate!.perMs) : null,
  };
}

/** How far another process's clock may be ahead. Later times come from a clock that was wrong. */
export const maxSkewMs = 60_000;

/** Starts later than this count for the rate. */
export function rateWindowStart({ perMs }: NonNullable<Limit['rate']>, now: Micros): Micros {
  return now - microsOfMs(perMs);
}

/** Starts up to this time count, because another process's clock may be ahead. One that was far ahead mustn't block a key. */
export function rateWindowEnd({ perMs }: NonNullable<Limit['rate']>, now: Micros): Micros {
  return now + microsOfMs(Math.max(perMs, maxSkewMs));
}
