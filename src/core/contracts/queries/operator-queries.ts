import type { JobKey } from '../../basics/job-key.ts';
import type { Micros } from '../../basics/time.ts';
import type { JobDetails, JobFamily } from '../../job/job-details.ts';
import type { JobSnapshot } from '../../job/snapshot.ts';
import type { JobFilter } from './job-filter.ts';

/**
 * Queries for operators whose cost barely depends on the number of stored jobs. All methods are optional: executors
 * never call them.
 */
export interface OperatorQueries {
  /** Lists matching jobs in the given order, from a cursor. Each statement scans a bounded number of jobs. */
  search?(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer>;
  /** Like `search`, with fewer fields, for calls that aggregate many jobs, such as the grouping of failed jobs. */
  searchBriefly?(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer<BriefJob>>;
  /** Returns the jobs with this id in any scope, most recently created first. */
  find?(id: string): Promise<JobSnapshot[]>;
  /** A job with its payload; null if there is none. */
  details?(key: JobKey): Promise<JobDetails | null>;
  /** Returns the job's dependency graph; empty if the job is unknown. */
  family?(key: JobKey, limit: number): Promise<JobFamily>;
}

/**
 * The orders of a job list. `created`: newest first. `ended`: finished jobs, most recently finished first. `due`:
 * queued jobs, earliest due time first.
 */
export const jobOrders = ['created', 'ended', 'due'] as const;
/** The sort order of a job list. */
export type JobOrder = (typeof jobOrders)[number];

/** Which page `OperatorQueries.search()` returns. */
export interface SearchRequest {
  readonly order: JobOrder;
  /** Null to start from the beginning. */
  readonly after: SearchPosition | null;
  /** The maximum number of jobs to return. */
  readonly limit: number;
  /** Roughly how many jobs to scan when no index covers the filter; null for as many as one statement scans. */
  readonly examine: number | null;
}

/** The fields that describe a job's failure. `lastErrorMessage` may be truncated to 300 characters. */
export type BriefJob = Pick<
  JobSnapshot,
  'scope' | 'id' | 'name' | 'version' | 'state' | 'failureReason' | 'lastErrorMessage' | 'finishedAt'
>;

/** A page of the jobs that match a search. */
export interface SearchAnswer<Job = JobSnapshot> {
  readonly jobs: readonly Job[];
  /** Where the next search continues; null on the last page. */
  readonly next: SearchPosition | null;
  /**
   * The creation, finish or due time (by `order`) that the scan reached, if it stopped before the page was full and
   * more jobs remain; otherwise null.
   */
  readonly searchedTo: Micros | null;
}

/** The keyset cursor of `search()`: a position in a `JobOrder`, at a job or between two. */
export interface SearchPosition {
  /** The sort value: the job's creation, finish or due time. */
  readonly at: Micros;
  readonly createdAt: Micros;
  /** With `id`, the tie-breaker: the hash of the job's scope or, between two jobs, a value that sorts first or last. */
  readonly scopeHash: string;
  readonly id: string;
}
