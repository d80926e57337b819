import type { ExecutorProblem } from './executor-problem.ts';
import type { AuditQueries } from './audit-queries.ts';
import type { FailureReason } from '../job/failure-reason.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { LaneQueries } from './lane-queries.ts';
import type { AttemptSnapshot, JobSnapshot } from '../job/snapshot.ts';
import type { JobState } from '../job/states.ts';
import type { Micros } from '../basics/time.ts';
import type { StatisticsQueries } from './statistics-queries.ts';
import type { OperatorQueries, SearchedText } from './operator-queries.ts';

/** Reads for people. They take no locks and load no payloads. An executor doesn't need them. */
export interface JobQueries extends LaneQueries, OperatorQueries, AuditQueries, StatisticsQueries {
  /** All attempts of a job, the first one first; none if the job is unknown. */
  attempts(key: JobKey): Promise<AttemptSnapshot[]>;
  /** Newest first; ties by key. @param after the last job of the previous page */
  list(filter: JobFilter, page: { readonly after: ListPosition | null; readonly limit: number }): Promise<ListedJob[]>;
  /** The number of matching jobs for each queue, definition and state that has any. */
  counts(filter: JobFilter): Promise<JobCount[]>;
  /** The number of matching jobs for each failure reason that has any. Jobs without a reason aren't counted. */
  countsByReason(filter: JobFilter): Promise<ReasonCount[]>;
  /**
   * For each queue with due jobs, how many there are and how long the first has been due.
   *
   * @param late fires when nobody waits for the answer any more. A store that sends several statements sends no more then, and rejects
   */
  backlog(late?: AbortSignal): Promise<Backlog[]>;
  /** How many children of a job were cancelled because of a parent, and still are. Optional: without it, nobody is told. */
  cancelledChildren?(key: JobKey): Promise<number>;
  /** For each of a few hundred jobs, whether others wait or waited for it. Optional: it spares asking `cancelledChildren` of each. */
  areParents?(keys: readonly JobKey[]): Promise<boolean[]>;
  /** Executors, the one that started last first. Stopped and lapsed ones only if asked for. */
  executors(options: { readonly onlyActive: boolean }): Promise<ExecutorSnapshot[]>;
}

/** What lists of jobs are read by. */
export type ListedQueries = Pick<JobQueries, 'list' | 'search' | 'searchBriefly'>;

/** Selects jobs. All conditions must hold; a list matches any of its values. */
export interface JobFilter {
  /** Without it, all scopes. */
  readonly scope?: string;
  readonly states?: readonly JobState[];
  readonly queues?: readonly string[];
  readonly names?: readonly string[];
  readonly reasons?: readonly FailureReason[];
  readonly recurringId?: string;
  /** Created at this instant or later. */
  readonly createdFrom?: Date;
  /** Created before this instant. */
  readonly createdBefore?: Date;
  /** Ended at this instant or later. */
  readonly finishedFrom?: Date;
  /** Ended before this instant. */
  readonly finishedBefore?: Date;
  /** Up to 1,000 ids. */
  readonly ids?: readonly string[];
  /** How the id begins. */
  readonly idPrefix?: string;
  /** Labels that the job has, all of them, with these very values. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** Text that the job has somewhere, letter by letter; no character has a special meaning. Up to 1,000 characters. */
  readonly text?: string;
  /** Where to look for `text`. @default everywhere, also in payloads */
  readonly textIn?: readonly SearchedText[];
}

/** The conditions that only a store with `search` knows. */
export const searchConditions = ['ids', 'idPrefix', 'metadata', 'text', 'textIn'] as const satisfies ReadonlyArray<
  keyof JobFilter
>;

/** The position of the last job of a page. */
export interface ListPosition {
  readonly createdAt: Micros;
  readonly scope: string;
  readonly id: string;
}

export interface ListedJob {
  readonly job: JobSnapshot;
  readonly position: ListPosition;
}

export interface JobCount {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly state: JobState;
  readonly count: number;
}

export interface ReasonCount {
  readonly reason: FailureReason;
  readonly count: number;
}

export interface Backlog {
  readonly queue: string;
  readonly due: number;
  /** Whether there are more due jobs than were counted. @default false */
  readonly isMore?: boolean;
  /** How long the first of them has been due, in microseconds. */
  readonly lag: Micros;
}

export interface ExecutorSnapshot {
  readonly id: string;
  readonly name: string;
  readonly host: string;
  readonly state: 'active' | 'lapsed' | 'stopped';
  /** Null: without a lease. */
  readonly leaseUntil: Date | null;
  readonly startedAt: Date;
  /** Null: it didn't say. */
  readonly definitions: ReadonlyArray<{ readonly name: string; readonly version: string }> | null;
  /** Null: all of them. */
  readonly queues: readonly string[] | null;
  readonly concurrency: number | null;
  /** How many jobs it is running. */
  readonly running: number;
  /** Absent if it reports none. An executor that is no longer active keeps the last ones that it reported. */
  readonly problems?: readonly ExecutorProblem[];
}
