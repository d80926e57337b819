import type { IsolationLevel } from '@mikro-orm/core';
import type { AttemptRef, Progress, Settlement } from '../../core/contracts/attempt.ts';
import type { FailureReason } from '../../core/job/failure-reason.ts';
import type { ClaimRequest, Recovery } from '../../core/contracts/job-store.ts';
import type { Keep } from '../../core/job/keep.ts';
import type { FinishedState } from '../../core/job/states.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { NewJobRow } from './job-row.ts';
import type { SearchStatements } from './finding/search-statements.ts';
import type { MessageClaim, MessageOutcomeRow } from './messages/outbox-moves.ts';
import type { Row, Run, Session } from './session.ts';
import type { Raw, Statement } from './statement.ts';
import type { TableName, Tables } from './tables.ts';

/** A database's own way to make the moves that differ between databases. Rows come back raw, in no promised order. */
export interface SqlDialect {
  readonly name: 'postgresql' | 'sqlite';
  /** READ COMMITTED, where there are levels. Copy them for each transaction: MikroORM writes into what it is given. */
  readonly transactionOptions: { readonly isolationLevel?: IsolationLevel };
  /** Whether transactions that write wait for each other. */
  readonly hasOneWriter: boolean;
  /** Where a row of jobs is stored, as `settleByPlace` takes it. */
  readonly place: Raw;
  /** How it finds jobs for people. */
  readonly search: SearchStatements;
  /** Asked once, outside of a transaction. */
  setup(run: Run): Promise<DatabaseSetup>;
  /** The same tables with the schemas that they are in: names that mean the same wherever `search_path` points. */
  locate(run: Run, tables: Tables): Promise<Tables>;
  /** Whether a table is there: a new version runs before its migration. Doesn't fail the transaction that it is asked in. */
  hasTable(run: Run, table: Raw): Promise<boolean>;
  /** One row per table: its `name`, and as comma-separated lists or null, its `columns` and the privileges that are `denied`. */
  describeTables(tables: readonly TableName[]): Statement;
  /** What surrounds the statements of one of the library's own transactions. */
  transaction<T>(run: Run, work: (run: Run) => Promise<T>, setup: DatabaseSetup): Promise<T>;

  /** Inserts what is not there, by identity and by unique key; answers the keys of what it inserted. */
  insertJobs(run: Run, tables: Tables, rows: readonly NewJobRow[]): Promise<JobKeyRow[]>;
  /** Inserts new jobs that differ by id and payload only. Not every database has a shorter way for them. */
  readonly insertSimilarJobs?: (
    tables: Tables,
    similar: NewJobRow,
    jobs: ReadonlyArray<{ readonly id: string; readonly payload: string }>,
    firstCreatedAt: Micros,
  ) => Statement;
  /** A bounded number of the most recently written inbox rows, read without an index. */
  recentReceipts(tables: Tables): Statement;
  /** The lanes with queued jobs that come after the given one, in the order of their index. */
  nextLanes(tables: Tables, after: LaneKey, limit: number): Statement;
  /** Starts what is due in the given lanes, and writes the attempts in the same transaction. */
  claimJobs(session: Session, claim: Claim): Promise<Row[]>;
  /** Moves awaiting jobs whose parents have ended; answers the states that they have now. */
  resolveJobs(session: WritingSession, candidates: Candidates, now: Micros): Promise<ResolvedRow[]>;
  /** Tells those who are ending the parents of committed jobs that these wait; waits for an end that is under way. */
  touchParents(session: WritingSession, children: readonly RowKey[]): Promise<void>;
  /** Those of the jobs that nobody else holds, locked where rows are: the first step of a statement that changes many. */
  freeJobs(tables: Tables, keys: readonly RowKey[]): Statement;
  /** What locks the jobs `j` that a query finds, in the order of their keys; nothing where rows aren't locked. */
  readonly lock: Statement;
  /** Locks the jobs `j` that a query finds and skips those that are locked; nothing where rows aren't locked. */
  readonly lockUnlessLocked: Statement;
  /** Locks the rows of capped queues until the transaction's end. */
  lockQueues(run: Run, tables: Tables, names: readonly string[]): Promise<Row[]>;
  /** Moves those recurring jobs on whose stored next occurrence is the expected one; answers them. */
  moveRecurring(run: Run, tables: Tables, moves: readonly RecurringMove[]): Promise<Row[]>;
  startJob(session: Session, start: Start): Promise<Row | undefined>;
  /** This one and what follows take every attempt once, and answer the attempts that they wrote to. */
  progress(session: Session, reports: ReadonlyArray<AttemptRef & Progress>): Promise<AttemptRow[]>;
  settle(session: Session, settlements: readonly Settlement[], now: Micros): Promise<EndedRow[]>;
  /** Settles successes that have nothing to tell, where their claims said that the jobs are stored. */
  settleByPlace(session: Session, attempts: PlacedAttempts, now: Micros): Promise<EndedByPlace>;
  release(session: Session, attempts: readonly AttemptRef[], now: Micros): Promise<EndedRow[]>;
  recover(session: Session, attempts: readonly AttemptRef[], how: Recovery, now: Micros): Promise<EndedRow[]>;
  /**
   * When the last unfinished message of each of these keys was created. Other keys may come with them.
   */
  newestOfKeys(session: WritingSession, keys: readonly string[]): Promise<Row[]>;
  /** Takes outgoing messages for a relay; answers them. */
  claimMessages(session: WritingSession, claim: MessageClaim): Promise<Row[]>;
  /** Writes what became of claimed messages; answers the ids of those that the token still holds. */
  settleMessages(session: WritingSession, token: string, rows: readonly MessageOutcomeRow[]): Promise<Row[]>;
  /** Deletes finished jobs with all that belongs to them; answers the states that they had. */
  deleteFinished(session: Session, doomed: Doomed): Promise<MovedRow[]>;
}

/** How a database is set up, where the library's transactions depend on it. */
export interface DatabaseSetup {
  /** Whether a single writing statement has to stand in a transaction of ours to behave as READ COMMITTED does. */
  readonly needsTransaction: boolean;
  /** Whether a commit may wait for others that only read. */
  readonly hasWaitingCommit: boolean;
  /** Whether a read may wait for others that write, and everything else in the process with it. */
  readonly hasWaitingRead: boolean;
  /** SQLite: whether `pragma busy_timeout` can be set. Remote libSQL refuses it. */
  readonly hasBusyTimeout?: boolean;
}

/** A job's key as the tables have it. */
export type RowKey = readonly [scopeHash: string, id: string];

export interface JobKeyRow extends Row {
  readonly scope_hash: string;
  readonly id: string;
}

/** A lane: the jobs of one queue, definition and priority. Within it, what is due first comes first. */
export interface LaneKey {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
}

export const beforeAllLanes: LaneKey = Object.freeze({ queue: '', name: '', version: '', priority: 0 });

/** A lane to claim from. */
export interface Lane extends LaneKey {
  /** Whether its queue's row is locked and its jobs counted: only then may a capped queue be claimed from. */
  readonly isCapped: boolean;
}

export interface Claim {
  readonly lanes: readonly Lane[];
  /** A place in the only lane: what was due before it was claimed, or is held. SQLite has no use for it. */
  readonly from?: LanePlace | null;
  readonly maxSuspicion?: ClaimRequest['maxSuspicion'];
  readonly executorId: string;
  readonly limit: number;
  readonly now: Micros;
}

/** Where in a lane a job stands. */
export interface LanePlace {
  readonly nextRunAt: Micros;
  readonly createdAt: Micros;
}

export interface Start {
  readonly scopeHash: string;
  readonly id: string;
  readonly executorId: string;
  readonly token: string;
  readonly now: Micros;
  /** The queue whose row is locked and whose jobs are counted: only from it may a job be started below a cap. */
  readonly lockedQueue: string | null;
}

/** A recurring job's way from one occurrence to the next. */
export interface RecurringMove {
  readonly scope_hash: string;
  readonly id: string;
  readonly expected: Micros;
  readonly new_next: Micros | null;
  /** The last occurrence that gets a job; null: none does. */
  readonly new_last: Micros | null;
}

/** Which awaiting jobs a resolve looks at: some, the children of some, or all; it moves at most so many. */
export type Candidates = { readonly limit: number } & (
  | { readonly of: 'keys' | 'children'; readonly keys: readonly RowKey[] }
  | { readonly of: 'all'; readonly keys?: undefined }
);

/** Finished jobs that are to be deleted: those of a state that ended before an instant, the first ones first, or some of them. */
export type Doomed =
  | { readonly of: 'state'; readonly state: FinishedState; readonly before: Micros; readonly limit: number }
  | {
      readonly of: 'keys';
      readonly keys: ReadonlyArray<readonly [scopeHash: string, id: string]>;
      readonly states: readonly FinishedState[];
      /** Further conditions on the job, each beginning with `and`. */
      readonly condition?: Statement;
    };

/** A job that was moved, and the state that it has now. */
export interface MovedRow extends JobKeyRow {
  readonly state: string;
}

/** A job that waited for parents and was moved, with what is told of it. */
export interface ResolvedRow extends MovedRow {
  readonly state: 'queued' | 'cancelled';
  readonly scope: string;
  readonly name: string;
  readonly version: string;
  readonly queue: string;
}

export interface AttemptRow extends JobKeyRow {
  readonly ordinal: number;
  readonly token: string;
}

/** What a statement that writes needs to know of where it goes. */
export type WritingSession = Pick<Session, 'write' | 'tables' | 'isTransaction'>;

/** An attempt that was ended, the state that its job has now, and whether other jobs may wait for that one. */
export interface EndedRow extends AttemptRow {
  readonly state: string;
  /** A number on SQLite. */
  readonly is_parent: boolean | number;
}

export type LookRequest = Pick<ClaimRequest, 'definitions' | 'queues'>;

/** Attempts of jobs of which the same is to remain. */
export interface PlacedAttempts {
  readonly places: readonly string[];
  readonly tokens: readonly string[];
  readonly remains: Keep;
}

export interface EndedByPlace {
  /** Of the attempts that have ended. */
  readonly tokens: readonly string[];
  /** Those of them whose jobs others wait for. */
  readonly parents: readonly string[];
}

/** A settlement as the statements take it: flat, without what its outcome doesn't have, as most of a group would be nulls. */
export interface SettlementRow {
  readonly scope_hash: string;
  readonly id: string;
  readonly ordinal: number;
  readonly token: string;
  readonly outcome: Settlement['outcome'];
  readonly new_progress?: number;
  readonly new_message?: string;
  readonly new_result_ref?: string;
  readonly new_reason?: FailureReason;
  readonly new_error?: string;
  readonly new_next_run_at?: Micros;
}
