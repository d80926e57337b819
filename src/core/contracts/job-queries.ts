import type { Instant } from '../input/instant.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { FailureReason, FinishedState, JobState } from '../job/states.ts';
import type { AttemptSnapshot, JobDetails, JobFamily, JobSnapshot } from '../job/snapshot.ts';
import type { AuditQueries } from './audit-queries.ts';
import type { StatisticsQueries } from './statistics-queries.ts';

/** Queries for operators. They take no locks and load no payloads. An executor doesn't need them. */
export interface JobQueries extends LaneQueries, OperatorQueries, AuditQueries, StatisticsQueries {
  /** Returns all attempts of a job, oldest first; empty if the job is unknown. */
  attempts(key: JobKey): Promise<AttemptSnapshot[]>;
  /**
   * Lists jobs by creation time, newest first, with ties broken by scope and id. `page.after` is the last job of the
   * previous page.
   *
   * The order of scopes and ids is the store's choice. The list continues after `page.after` even if that job has been
   * deleted.
   */
  list(filter: JobFilter, page: { readonly after: ListPosition | null; readonly limit: number }): Promise<ListedJob[]>;
  /** The number of matching jobs for each queue, definition and state that has any. */
  counts(filter: JobFilter): Promise<JobCount[]>;
  /** The number of matching jobs for each failure reason that has any. Jobs without a reason aren't counted. */
  countsByReason(filter: JobFilter): Promise<ReasonCount[]>;
  /**
   * Returns, for each queue with due jobs, their number and how long the oldest has been due.
   *
   * @param late aborted when the caller has stopped waiting. A store that sends several statements then stops and
   *   rejects
   */
  backlog(late?: AbortSignal): Promise<Backlog[]>;
  /** The children of up to a few hundred jobs of one scope that are cancelled because of a parent. */
  cancelledChildren(parents: readonly JobKey[]): Promise<JobKey[]>;
  /**
   * Returns, for up to a few hundred jobs, whether each has children. It saves a `cancelledChildren` call for each job.
   */
  areParents(keys: readonly JobKey[]): Promise<boolean[]>;
  /**
   * Lists executors, most recently started first. Includes stopped and `lapsed` ones (declared dead after their lease
   * expired) unless `onlyActive` is true.
   *
   * Each has `definitions`, `queues` (null: all) and `concurrency` from its registered `metadata`, with null for what
   * is missing there.
   */
  executors(options: {
    readonly onlyActive: boolean;
    /** @internal Lets the store omit the fields from each executor's metadata, which lists all its definitions. */
    readonly skipsMetadata?: boolean;
    /** @internal Lets the store report `running` as 0, because counting reads every running job. */
    readonly skipsRunning?: boolean;
  }): Promise<ExecutorSnapshot[]>;
}

/** The store methods that return pages of the jobs that match a `JobFilter`. */
export type ListedQueries = Pick<JobQueries, 'list' | 'search' | 'searchBriefly'>;

/** The keyset cursor of `list()`: the creation time, scope and id of the last job of a page. */
export interface ListPosition {
  readonly createdAt: Micros;
  readonly scope: string;
  readonly id: string;
}

/** A job with its position in a list. */
export interface ListedJob {
  readonly job: JobSnapshot;
  readonly position: ListPosition;
}

/** The number of jobs with one queue, definition and state. */
export interface JobCount {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly state: JobState;
  readonly count: number;
}

/** The number of jobs with one failure reason. */
export interface ReasonCount {
  readonly reason: FailureReason;
  readonly count: number;
}

/** The due jobs of one queue. */
export interface Backlog {
  readonly queue: string;
  readonly due: number;
  /** Whether counting stopped at the store's limit, so that `due` is a lower bound. @default false */
  readonly isMore?: boolean;
  /** How long the oldest of them has been due, in microseconds. */
  readonly lag: Micros;
}

/** A snapshot of a registered executor. */
export interface ExecutorSnapshot {
  readonly id: string;
  readonly name: string;
  readonly host: string;
  readonly state: 'active' | 'lapsed' | 'stopped';
  /** When its lease expires; null without a lease. */
  readonly leaseUntil: Date | null;
  readonly startedAt: Date;
  /** The definitions that it handles, some through another's `from` (`isConverted`); null if it didn't register them. */
  readonly definitions: ReadonlyArray<{
    readonly name: string;
    readonly version: string;
    readonly isConverted?: true;
  }> | null;
  /** The queues from which it takes jobs; null for all. */
  readonly queues: readonly string[] | null;
  readonly concurrency: number | null;
  /** The concurrency of each of its queues, whose sum is `concurrency`. Absent if its queues share their slots. */
  readonly queueConcurrency?: Readonly<Record<string, number>>;
  /** The ids of the recurring jobs that its `@HandleJob` decorators declare. Absent if there are none. */
  readonly schedules?: readonly string[];
  /** Its `retention` in milliseconds; null means forever. Absent in a row that a version before 1.2 has left. */
  readonly retentionMs?: Readonly<Record<FinishedState | 'audit', number | null>>;
  /** How many jobs it is running. */
  readonly running: number;
  /** Absent if it reports none. An executor that is no longer active keeps the last ones that it reported. */
  readonly problems?: readonly ExecutorProblem[];
}

/** Selects jobs. All conditions must hold; an array matches any of its values. */
export interface JobFilter {
  /** Omit it to select all scopes. */
  readonly scope?: string;
  readonly states?: readonly JobState[];
  readonly queues?: readonly string[];
  readonly names?: readonly string[];
  readonly reasons?: readonly FailureReason[];
  /** The whole subject, compared exactly. A call that changes jobs throws if this is present but undefined. */
  readonly subject?: string;
  readonly recurringId?: string;
  /** The id of a job: selects the members of all its batches (`job.stageBatch()`). */
  readonly batchOf?: string;
  /** Created at or after this time. */
  readonly createdFrom?: Instant;
  /** Created before this time. */
  readonly createdBefore?: Instant;
  /** Finished at or after this time. */
  readonly finishedFrom?: Instant;
  /** Finished before this time. */
  readonly finishedBefore?: Instant;
  /** Due after this time, by `nextRunAt`. */
  readonly dueAfter?: Instant;
  /** Whether `failureCount` is above 0. Among queued jobs, true selects the retries. */
  readonly hasFailed?: boolean;
  /** Whether the job is suspended in `job.waitForSignal()`. Combine it with `states: ['queued']`, which has an index. */
  readonly waitsForSignal?: boolean;
  /** Up to 1,000 ids. */
  readonly ids?: readonly string[];
  /** A prefix of the id. */
  readonly idPrefix?: string;
  /** Matches jobs whose metadata contains all of these keys with exactly these values. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * A substring to search for, ignoring case and without wildcards. Up to 1,000 characters. It is compared letter by
   * letter, under any database locale: `ü` matches neither `u` nor its JSON escape, and `ß` doesn't match `SS`.
   */
  readonly text?: string;
  /** The fields in which to search for `text`. @default all, including the payload */
  readonly textIn?: readonly SearchedText[];
}

/** The conditions that make a job listing call the store's `search()`, a bounded scan, instead of its `list()`. */
export const searchConditions = ['ids', 'idPrefix', 'metadata', 'text', 'textIn'] as const satisfies ReadonlyArray<
  keyof JobFilter
>;

/** The fields that `text` can search. `error` is the last error; `payload` is the JSON that the job runs with. */
export const searchedTexts = ['id', 'uniqueKey', 'metadata', 'error', 'payload'] as const;

/** A part of a job that the `text` filter can search. */
export type SearchedText = (typeof searchedTexts)[number];

/**
 * Queries for operators whose cost barely depends on the number of stored jobs.
 */
export interface OperatorQueries {
  /** Lists matching jobs in the given order, from a cursor. Each statement scans a bounded number of jobs. */
  search(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer>;
  /**
   * Like `search`, with fewer fields, for grouping failed jobs. Of the jobs with one definition, state, reason and error,
   * a store may return only the first `request.listed`, and add the others to the `count` of the last of those.
   */
  searchBriefly(
    filter: JobFilter,
    request: SearchRequest & { readonly listed?: number },
  ): Promise<SearchAnswer<BriefJob>>;
  /** Returns the jobs with this id in any scope, most recently created first. */
  find(id: string): Promise<JobSnapshot[]>;
  /** A job with its payload; null if there is none. */
  details(key: JobKey): Promise<JobDetails | null>;
  /** Returns the job's dependency graph; empty if the job is unknown. */
  family(key: JobKey, limit: number): Promise<JobFamily>;
}

/**
 * The orders of a job list. `created`: newest first. `oldest`: the reverse. `ended`: finished jobs, most recently
 * finished first. `due`: queued jobs, earliest due time first.
 */
export const jobOrders = ['created', 'oldest', 'ended', 'due'] as const;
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
> & {
  /** How many jobs it stands for. @default 1 */
  readonly count?: number;
};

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

/**
 * Bounded queries for queue depth and for why a job is waiting.
 */
export interface LaneQueries {
  /**
   * Lists the lanes (combinations of queue, name and version) that have queued jobs, in the order of those fields.
   *
   * @param isAsked lanes for which it returns false may be omitted, and needn't be counted.
   * @default all
   * @param late aborted when the caller has stopped waiting; a store may then stop and reject
   */
  lanes(isAsked?: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean, late?: AbortSignal): Promise<LaneList>;
  /** Counts, up to `upTo`, the running jobs whose executor was declared dead, has stopped or was deleted. */
  countOrphans(upTo: number): Promise<number>;
  /** Counts matching jobs up to `upTo`. Scans a bounded number of jobs for any filter. */
  countUpTo(filter: JobFilter, upTo: number): Promise<BoundedCount>;
  /**
   * Counts the due jobs that executors would claim before this one, in the lanes for which `isCounted` is true; 0 if it
   * isn't queued.
   */
  countBefore(
    key: JobKey,
    isCounted: (lane: Pick<Lane, 'queue' | 'name' | 'version'>) => boolean,
    upTo: number,
  ): Promise<BoundedCount>;
  /** The parents of a job that haven't succeeded, sorted by id. */
  awaitedParents(key: JobKey): Promise<AwaitedParent[]>;
}

/** The queued jobs of one queue and definition. */
export interface Lane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  /** The number of due jobs. */
  readonly due: number;
  /** Whether counting stopped at the store's limit, so that `due` is a lower bound. */
  readonly hasMoreDue: boolean;
  /** The number of jobs that are due later: delayed jobs, and those that wait for a retry. */
  readonly scheduled: number;
  /** Whether counting stopped at the store's limit, so that `scheduled` is a lower bound. */
  readonly hasMoreScheduled: boolean;
  /** The earliest due time of all its jobs. */
  readonly firstDueAt: Date;
}

/** The result of `LaneQueries.lanes()`. */
export interface LaneList {
  readonly lanes: readonly Lane[];
  /** Whether the list was cut off at the store's limit on the number of lanes. */
  readonly isMore: boolean;
}

/** A count that may have stopped early. */
export interface BoundedCount {
  readonly count: number;
  /**
   * Whether there are, or may be, more: the limit was reached, or there are too many jobs to scan. If false, `count` is
   * exact.
   */
  readonly isMore: boolean;
}

/** A job that another one waits for, in the same scope. */
export interface AwaitedParent {
  readonly id: string;
  /** Null if the parent was deleted. */
  readonly state: JobState | null;
}

/**
 * The number of jobs in each state, up to 10,000. `scheduled` and `retrying` are the `queued` jobs that aren't due yet:
 * those that haven't failed, and those that have.
 */
export type StateCounts = Readonly<Record<JobState | 'scheduled' | 'retrying', BoundedCount>>;

/** The conditions that `countByState()` accepts. */
export type StateCountFilter = Pick<JobFilter, 'scope' | 'queues' | 'names' | 'subject'>;

/** Where every bounded count stops. */
export const maxCount = 10_000;

/** @param isCut whether the scan stopped before it had seen every job */
export function boundedCountOf(count: number, isCut = false): BoundedCount {
  return Object.freeze({ count: Math.min(count, maxCount), isMore: isCut || count > maxCount });
}

/** Something that keeps a running executor from doing part of its work, as reported by that executor. */
export interface ExecutorProblem {
  /** Stable, such as `claim_failed` or `pruning_suspended`. Later versions may add codes. */
  readonly code: string;
  /** Human-readable; may change between versions. */
  readonly message: string;
}
