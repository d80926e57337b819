import { microsOfMs, type Micros } from '../basics/clock.ts';
import type { DefinedLimit, KeyChange, KeySettings, TurnOrders } from '../contracts/limits.ts';
import type { SharedPrunePolicy } from '../contracts/store.ts';
import { maxPeriodMs } from '../input/parse-limit.ts';
import type { Limit } from '../job/limit.ts';
import type { AuditNote } from './audit-note.ts';

/** The settings of a key that no operator has changed. */
export const defaultKeySettings: KeySettings = Object.freeze({
  isPaused: false,
  concurrency: null,
  rate: null,
  changedBy: null,
  updatedAt: null,
});

/** Whether a key is paused or overridden. */
export function isConfigured({ isPaused, concurrency, rate }: KeySettings): boolean {
  return isPaused || concurrency !== null || rate !== null;
}

export function noteOfKeyChange(key: string, change: KeyChange): AuditNote {
  const note = { scope: null, target: key, answer: 'done' };

  return 'isPaused' in change
    ? { ...note, action: change.isPaused ? 'pause_key' : 'resume_key', details: {} }
    : { ...note, action: 'limit_key', details: { ...change } };
}

/** The jobs with a limit key that must outlive their retention period. */
export interface SparedJobs {
  /** Those that finished at or after this time: a rate limit may still count their attempts. */
  readonly finishedFrom: Micros | null;
  /**
   * Every interrupted job, except those with these names. A row doesn't say whether its key is ordered, so a job counts as
   * its holder unless an executor declares otherwise.
   */
  readonly unorderedNames: readonly string[];
}

/** False if the policy deletes no job that a limit could need, as with the default retention. */
export function mayNeedSparing({ finishedBefore, exceptions = [] }: SharedPrunePolicy, now: Micros): boolean {
  const isRecent = (before: Micros | null) => before !== null && before > now - microsOfMs(maxPeriodMs);
  return exceptions.length > 0 || finishedBefore.interrupted !== null || Object.values(finishedBefore).some(isRecent);
}

/**
 * @param defined the limits of all stored executors. Those of stopped ones count too, because they may be restarting
 * @param overriddenMs the longest period that an operator has set; 0 if there is none
 */
export function sparedJobs(defined: readonly DefinedLimit[], overriddenMs: number, now: Micros): SparedJobs {
  const longestMs = defined.reduce((ms, { limit }) => Math.max(ms, limit.rate?.perMs ?? 0), overriddenMs);
  const namesOf = (limits: readonly DefinedLimit[]) => new Set(limits.map(({ name }) => name));

  return {
    finishedFrom: longestMs === 0 ? null : now - microsOfMs(longestMs),
    unorderedNames: [...namesOf(defined).difference(namesOf(defined.filter(({ limit }) => limit.ordered)))],
  };
}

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

/** Each priority has its own order, and an application may use any number of priorities. */
const maxOrders = 1000;

/**
 * The order in which names take turns, such as the limit keys of a priority: first in, first out. A name that has had its
 * turn rejoins after those that have appeared meanwhile. The order is stored in a map, so that it can outlive the store
 * (see `TurnsRequest`).
 */
export class Turns {
  readonly #stored: TurnOrders;
  readonly #id: string;

  constructor(stored: TurnOrders, id: string) {
    this.#stored = stored;
    this.#id = id;
  }

  /** Sorts `names`, and forgets all others. New names join in the given order. */
  orderOf(names: readonly string[]): readonly string[] {
    const { waiting = [], served = [] } = this.#stored.get(this.#id) ?? {};
    const unplaced = new Set(names);
    const stillWaiting = waiting.filter(name => unplaced.delete(name));
    const stillServed = served.filter(name => unplaced.delete(name));
    const order = stillWaiting.concat([...unplaced], stillServed);

    this.#write(order, []);
    return order;
  }

  /** Moves names to the end, each to the place of its last occurrence. */
  served(names: readonly string[]): void {
    const { waiting = [], served = [] } = this.#stored.get(this.#id) ?? {};
    const last = new Set([...served, ...names].reverse());

    this.#write(
      waiting.filter(name => !last.has(name)),
      [...last].reverse(),
    );
  }

  #write(waiting: readonly string[], served: readonly string[]): void {
    this.#stored.delete(this.#id);
    if (this.#stored.set(this.#id, { waiting, served }).size > maxOrders) {
      const [oldest] = this.#stored.keys();
      this.#stored.delete(oldest!);
    }
  }
}

interface DueKey {
  readonly key: string;
  readonly dueAt: Micros;
}

/** The order in which new keys join. Ties are broken by key, so that it doesn't depend on the order of rows. */
export function byArrival(a: DueKey, b: DueKey): number {
  return a.dueAt - b.dueAt || Number(a.key > b.key) - Number(a.key < b.key);
}
