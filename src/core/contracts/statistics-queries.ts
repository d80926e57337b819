import type { Micros } from '../basics/clock.ts';

/** How many attempts there were, and how long they took. */
export interface AttemptNumbers {
  readonly started: number;
  readonly succeeded: number;
  /** Attempts that made their job fail permanently. */
  readonly failed: number;
  /** Attempts that were followed by a retry. */
  readonly retried: number;
  /** From the job's due time to the start of the attempt. */
  readonly waitMs: Quantiles;
  /** From the start of the attempt to its end. */
  readonly runMs: Quantiles;
}

/** The 50th, 95th and 99th percentile in milliseconds, accurate to 20%; null if there were no attempts. */
export interface Quantiles {
  readonly p50: number | null;
  readonly p95: number | null;
  readonly p99: number | null;
}

/** The statistics of one definition in one queue. */
export interface DefinitionNumbers extends AttemptNumbers {
  /**
   * Null, like `name` and `version`, in the entry that sums the rest: in each five-minute period, an executor counts
   * only the first 100 combinations of queue and definition separately.
   */
  readonly queue: string | null;
  readonly name: string | null;
  readonly version: string | null;
}

/** The statistics of a five-minute period. */
export interface PeriodNumbers extends AttemptNumbers {
  readonly since: Date;
}

/** The attempt statistics of a time range, including jobs that have since been deleted. */
export interface Statistics {
  readonly total: AttemptNumbers;
  /** Most attempts first. */
  readonly definitions: readonly DefinitionNumbers[];
  /** Oldest first, including periods in which nothing ran. */
  readonly periods: readonly PeriodNumbers[];
}

/** One executor's attempt counters for one five-minute period. */
export interface PeriodCounts {
  /** The start of the period. */
  readonly since: Micros;
  readonly executorId: string;
  readonly definitions: readonly DefinitionCounts[];
}

/** The counters of one definition in one queue; with nulls, the sum of the definitions beyond the first 100. */
export type DefinitionCounts = AttemptCounts & Pick<DefinitionNumbers, 'queue' | 'name' | 'version'>;

/** Storage for executor statistics. */
export interface StatisticsQueries {
  /** Stores the counters, replacing those of the same executor and period. */
  writeStatistics(counts: PeriodCounts): Promise<void>;
  /** Returns the counters from `from` (inclusive) to `before` (exclusive), in no guaranteed order. */
  statistics(from: Micros, before: Micros): Promise<PeriodCounts[]>;
  /** Deletes at most `limit` stored counters of periods before this time, and returns how many it deleted. */
  pruneStatistics(before: Micros, limit?: number): Promise<number>;
}

/** A duration histogram: counts by bucket index. Bucket 0 is below 1 ms; each further bucket is √2 times as wide. */
export type Buckets = Record<number, number>;

/** Attempt counters and duration histograms. */
export interface AttemptCounts {
  started: number;
  succeeded: number;
  failed: number;
  retried: number;
  /** From the job's due time to the start of the attempt. */
  readonly wait: Buckets;
  /** From the start of the attempt to its end. */
  readonly run: Buckets;
}
