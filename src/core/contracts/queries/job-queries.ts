import type { ExecutorProblem } from '../executor-problem.ts';
import type { AuditQueries } from '../audit-queries.ts';
import type { FailureReason } from '../../job/failure-reason.ts';
import type { JobKey } from '../../basics/job-key.ts';
import type { LaneQueries } from './lane-queries.ts';
import type { AttemptSnapshot, JobSnapshot } from '../../job/snapshot.ts';
import type { JobState } from '../../job/states.ts';
import type { Micros } from '../../basics/time.ts';
import type { StatisticsQueries } from './statistics-queries.ts';
import type { OperatorQueries } from './operator-queries.ts';
import type { JobFilter } from './job-filter.ts';

/** Queries for operators. They take no locks and load no payloads. An executor doesn't need them. */
export interface JobQueries extends LaneQueries, OperatorQueries, AuditQueries, StatisticsQueries {
  /** Returns all attempts of a job, oldest first; empty if the job is unknown. */
  attempts(key: JobKey): Promise<AttemptSnapshot[]>;
  /**
   * Lists jobs by creation time, newest first, with ties broken by scope and id. `page.after` is the last job of the
   * previous page.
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
  /** Counts the children of a job that are cancelled because of a parent. */
  cancelledChildren?(key: JobKey): Promise<number>;
  /**
   * Returns, for up to a few hundred jobs, whether each has children. It saves a `cancelledChildren` call for each job.
   */
  areParents?(keys: readonly JobKey[]): Promise<boolean[]>;
  /**
   * Lists executors, most recently started first. Includes stopped and `lapsed` ones (declared dead after their lease
   * expired) unless `onlyActive` is true.
   */
  executors(options: {
    readonly onlyActive: boolean;
    /** @internal Lets the store omit the fields from each executor's metadata, which lists all its definitions. */
    readonly skipsMetadata?: boolean;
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
  /** The definitions that it handles; null if it didn't register them. */
  readonly definitions: ReadonlyArray<{ readonly name: string; readonly version: string }> | null;
  /** The queues from which it takes jobs; null for all. */
  readonly queues: readonly string[] | null;
  readonly concurrency: number | null;
  /** The concurrency of each of its queues, whose sum is `concurrency`. Absent if its queues share their slots. */
  readonly queueConcurrency?: Readonly<Record<string, number>>;
  /** The ids of the recurring jobs that its `@HandleJob` decorators declare. Absent if there are none. */
  readonly schedules?: readonly string[];
  /** How many jobs it is running. */
  readonly running: number;
  /** Absent if it reports none. An executor that is no longer active keeps the last ones that it reported. */
  readonly problems?: readonly ExecutorProblem[];
}
