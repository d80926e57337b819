import type { Micros } from '../../core/basics/clock.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import { effectiveLimit, isRealKey, type Limit } from '../../core/job/limit.ts';
import { holdingStates } from '../../core/job/states.ts';
import { keyCapacity, rateWindowEnd, rateWindowStart, type KeyLoad } from '../../core/stores/limit-keys.ts';
import { keyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { startJob } from './start-job.ts';

/** Why a job's key doesn't let it start. `held_back`: until another job ends. `rate`: until the given time. */
export type KeyBlock = { readonly kind: 'paused' | 'held_back' } | { readonly kind: 'rate'; readonly until: Micros };

/** Decides whether the limits of its key let a job start. It is valid for one call of a store. */
export class KeyCapacities {
  readonly #database: MemoryDatabase;
  readonly #now: Micros;
  /** By key, then by rate, because definitions that share a key may have different rates. */
  readonly #loads = new Map<string, Map<string, KeyLoad>>();
  #first: Map<string, StoredJob> | undefined;

  constructor(database: MemoryDatabase, now: Micros) {
    this.#database = database;
    this.#now = now;
  }

  /** Null if the job may start. @param defined the limits of the job's definition, if it has any */
  blockOf(job: StoredJob, defined: Limit | undefined): KeyBlock | null {
    const { limitKey: key } = job;
    if (defined === undefined || !isRealKey(key)) {
      return null;
    }

    const override = this.#database.limitKeys.get(key) ?? null;
    if (override?.isPaused) {
      return { kind: 'paused' };
    }

    const limit = effectiveLimit(defined, override);
    const { full, nextStartAt } = keyCapacity(limit, this.loadOf(key, limit));
    if (full === 'concurrency' || (limit.ordered && keyOf(this.firstOf(key)!) !== keyOf(job))) {
      return { kind: 'held_back' };
    }
    return nextStartAt === null ? null : { kind: 'rate', until: nextStartAt };
  }

  /** Starts a job that `blockOf()` allows, and counts it. */
  start(job: StoredJob, defined: Limit | undefined, executorId: string): Attempt {
    const { limitKey: key } = job;
    if (!isRealKey(key)) {
      return startJob(this.#database, job, executorId, this.#now);
    }

    this.#loads.get(key)?.forEach((load, rateId, byRate) => {
      const oldestStartAt = load.oldestStartAt ?? this.#now;
      byRate.set(rateId, { running: load.running + 1, starts: load.starts + 1, oldestStartAt });
    });
    // The rate counts attempt rows, so `keep` must not delete this one.
    const rate = defined && effectiveLimit(defined, this.#database.limitKeys.get(key) ?? null).rate;
    return startJob(this.#database, rate ? { ...job, keep: 'everything' } : job, executorId, this.#now);
  }

  /** @param limit the result of `effectiveLimit()` */
  loadOf(key: string, { rate }: Limit): KeyLoad {
    const byRate = this.#loads.get(key) ?? new Map<string, KeyLoad>();
    const rateId = `${rate?.max}/${rate?.perMs}`;
    const load = byRate.get(rateId) ?? this.#count(key, rate);
    this.#loads.set(key, byRate.set(rateId, load));

    return load;
  }

  /** The job that holds the key if that is ordered: its oldest one that is unfinished or interrupted. */
  firstOf(key: string): StoredJob | undefined {
    this.#first ??= new Map(
      holdingStates
        .flatMap(state => this.#database.jobs.inState(state))
        .filter(job => job.limitKey !== undefined)
        .sort((a, b) => b.createdAt - a.createdAt || (keyOf(a) < keyOf(b) ? 1 : -1))
        .map(job => [job.limitKey!, job]),
    );

    return this.#first.get(key);
  }

  #count(key: string, rate: Limit['rate']): KeyLoad {
    const running = this.#database.jobs.inState('running').filter(({ limitKey }) => limitKey === key).length;
    if (rate === null) {
      return { running, starts: 0, oldestStartAt: null };
    }

    const starts = this.#database.starts
      .of(key)
      .filter(startedAt => startedAt > rateWindowStart(rate, this.#now) && startedAt <= rateWindowEnd(rate, this.#now))
      .sort((a, b) => b - a)
      .slice(0, rate.max);
    return { running, starts: starts.length, oldestStartAt: starts.at(-1) ?? null };
  }
}
