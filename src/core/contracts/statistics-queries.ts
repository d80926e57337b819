import type { Micros } from '../basics/time.ts';
import type { AttemptCounts } from './attempt-counts.ts';

/** How many attempts there were, and how long they took. */
export interface AttemptNumbers {
  readonly started: number;
  readonly succeeded: number;
  /** Attempts that were the last one of a job that has failed. */
  readonly failed: number;
  /** Attempts after which their job is tried again. */
  readonly retried: number;
  /** From the due time to the start. */
  readonly waitMs: Quantiles;
  /** From the start to the end. */
  readonly runMs: Quantiles;
}

/** So long took half of them, 95 and 99 of 100, to within a fifth. Null: there were none. */
export interface Quantiles {
  readonly p50: number | null;
  readonly p95: number | null;
  readonly p99: number | null;
}

/** The numbers of one definition in one queue. */
export interface DefinitionNumbers extends AttemptNumbers {
  /** Null, as are `name` and `version`: all others, where there were more than 100. */
  readonly queue: string | null;
  readonly name: string | null;
  readonly version: string | null;
}

/** The numbers of five minutes. */
export interface PeriodNumbers extends AttemptNumbers {
  readonly since: Date;
}

/** What executors have done in some time, also with jobs that have been deleted since. */
export interface Statistics {
  readonly total: AttemptNumbers;
  /** Those with the most starts first. */
  readonly definitions: readonly DefinitionNumbers[];
  /** The first one first, also those in which nothing ran. */
  readonly periods: readonly PeriodNumbers[];
}

/** What an executor has counted in some minutes. */
export interface PeriodCounts {
  /** The beginning of these minutes. */
  readonly since: Micros;
  readonly executorId: string;
  readonly definitions: readonly DefinitionCounts[];
}

/** What was counted of one definition in one queue; with nulls, of all that there was no room for. */
export type DefinitionCounts = AttemptCounts & Pick<DefinitionNumbers, 'queue' | 'name' | 'version'>;

/** The numbers of executors. Each of these is optional: a store without them keeps none. */
export interface StatisticsQueries {
  /** Stores what was counted, in place of what the executor had stored for the same minutes. */
  writeStatistics?(counts: PeriodCounts): Promise<void>;
  /** What was counted from an instant on and before another one, in no promised order. */
  statistics?(from: Micros, before: Micros): Promise<PeriodCounts[]>;
  /** Deletes what was counted before an instant. A store that obeys `limit` answers how many periods it has deleted. */
  pruneStatistics?(before: Micros, limit?: number): Promise<number | void>;
}
