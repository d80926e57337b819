import type { Micros } from '../../../core/basics/clock.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { StartQuestion } from '../../../core/contracts/limits.ts';
import type { Limit } from '../../../core/job/limit.ts';
import type { CountRow, Flag, Nullable, Numeric, TableRow } from '../table-rows.ts';
import type { Lane, LaneKey, LanePosition } from './conditions.ts';
import type { ColumnType, StartedRow } from '../job-row.ts';
import type { Batch, Session } from '../session.ts';
import type { Command, Raw, Run, Statement, Value } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The statements for limits per key whose SQL differs between databases. */
export interface KeyStatements {
  /** Returns the rows that `scanKeys` in `keyed.ts` describes. */
  readonly scanKeys: (tables: Tables, scan: KeyScan) => Command<ScannedRow>;
  /** Reads up to `jobs` due jobs of each lane. Returns the rows that `sweptKeys` describes. */
  readonly sweepLanes: (tables: Tables, lanes: readonly SweptLane[], jobs: number, now: Micros) => Statement<SweptRow>;
  /**
   * Keeps other transactions from starting jobs of these keys. It skips keys that are locked.
   *
   * @returns the keys to pass to `claimJobs`
   */
  lockKeys(run: Run, tables: Tables, keys: readonly ProposedKey[]): Promise<readonly ProposedKey[]>;
  /** Starts jobs of the keys that `lockKeys` has locked in this transaction, and writes their attempts. */
  claimJobs(session: Session, claim: KeyClaim): Promise<StartedRow[]>;
  /**
   * Optional fast path: a batch that does the work of `lockKeys` and `claimJobs`.
   *
   * @param limitedQueue the queue of all lanes, if it has a concurrency limit
   */
  readonly claimInBatch?: (tables: Tables, claim: KeyClaim, limitedQueue: string | null) => Batch<StartedRow>;

  /** Rows with `limit_key` and `created_at`, among them that of each key's newest unfinished or interrupted job. */
  readonly newestOfLimitKeys: (tables: Tables, keys: readonly string[]) => Command<NewestJobRow>;
  /** One row for each key: `running`, and `settings`, `first_job` and `last_attempt` as arrays or their JSON. */
  readonly keyStates: (tables: Tables, keys: readonly string[], startedUntil: Micros) => Command<KeyStateRow>;
  /** The suspended workflows that hold these keys if they are ordered. */
  readonly suspendedHolders: (tables: Tables, keys: readonly string[]) => Command<SuspendedRow>;
  /** The `started_at` for each `question` and `limit_key`. It is null or missing if there is no such start. */
  readonly nthNewestStarts: (tables: Tables, questions: readonly StartQuestion[]) => Statement<NthStartRow>;
  /** Returns the rows that `dueKeys` in `limit-keys.ts` describes. */
  readonly dueKeys: (tables: Tables, lanes: readonly LaneKey[], now: Micros, limit: number) => Command<DueKeyRow>;
  /** The `count`, up to `upTo`, of the earlier due jobs with the lane and key of a queued job. */
  readonly countBeforeInKey: (
    tables: Tables,
    scopeHash: string,
    id: string,
    now: Micros,
    upTo: number,
  ) => Command<CountRow>;
  /** Deletes the unlocked rows of a page of keys that have neither settings nor an unfinished or interrupted job. */
  readonly deleteUnusedKeys: (tables: Tables, after: string, last: string) => Command;
  readonly predicates: KeyPredicates;
}

export type ScannedRow = Partial<Record<'n' | 'due_at' | 'room' | 'ready_at' | 'next_start_at', Numeric | null>> &
  Partial<Record<'has_row' | 'has_rate' | 'is_full', Flag | null>> & {
    readonly kind: 'key' | 'unkeyed' | 'scheduled' | 'more' | 'wrapped' | 'unfinished';
    readonly lane: Numeric;
    readonly limit_key?: string | null;
  };

export type SweptRow = Record<'lane' | 'n' | 'due_at', Numeric> &
  Nullable<TableRow<'job', 'limit_key' | 'next_run_at' | 'created_at'>>;

export type NewestJobRow = TableRow<'job', 'limit_key'> & { readonly created_at: Numeric | null };

export type KeyStateRow = Record<'settings' | 'first_job' | 'last_attempt', string | unknown[] | null> & {
  readonly limit_key: string;
  readonly running: Numeric;
};

type SuspendedRow = TableRow<'job', 'scope' | 'id' | 'queue' | 'name' | 'version' | 'state' | 'next_run_at'> & {
  readonly limit_key: string;
};

export type NthStartRow = {
  readonly question: Numeric;
  readonly limit_key: string;
  readonly started_at: Numeric | null;
};

export type DueKeyRow = { readonly lane: Numeric; readonly limit_key: string | null; readonly first_due_at: Numeric };

/** Conditions of the queries that list keys, in the form that lets the database use its indexes. */
export interface KeyPredicates {
  /** Whether a key is paused or overridden. */
  readonly isConfigured: Raw;
  /** Whether the job `j` is running. */
  readonly isRunning: Raw;
  /** Whether an attempt is in the index `durable_job_attempt_keyed`. */
  readonly isIndexedStart: Raw;
}

/** The parts of the statements that PostgreSQL and SQLite share whose SQL differs between them. */
export interface KeyFragments {
  /** The column with a row's physical id. */
  readonly rowId: Raw;
  /** The function that returns its smallest argument. */
  readonly least: Raw;
  /** The function that makes a JSON array of its arguments. */
  readonly jsonArray: Raw;
  /** The end of a `select` that locks the keys `k`, and skips those that are locked. */
  readonly keyLock: Raw;
  /** A subquery over a batch of rows. Undefined values are null. */
  readonly rows: <Column extends string>(
    rows: ReadonlyArray<Record<Column, Value | undefined>>,
    types: Types<Column>,
  ) => Statement;
  /** A join with the first jobs `j` of an index range, whose bounds may refer to the rows before it. */
  readonly joinJobs: (tables: Tables, range: JobRange) => Statement;
}

export interface KeyScan {
  readonly lanes: ReadonlyArray<{
    readonly lane: KeyedLane;
    /** The key after which the skip scan begins; null for the first. */
    readonly after: string | null;
    /** Further keys to read. */
    readonly keys: readonly string[];
  }>;
  /** The steps of the skip scan in each lane. */
  readonly steps: number;
  /** How many due jobs to read at each end of a lane; at most `maxEndJobs`. */
  readonly endJobs: number;
  readonly now: Micros;
}

export interface SweptLane {
  readonly lane: KeyedLane;
  readonly from: LanePosition | undefined;
}

type Types<Column extends string> = Readonly<Record<Column, ColumnType | 'boolean'>>;

interface JobRange {
  readonly where: Statement;
  readonly orderBy: Statement;
  readonly limit: number;
  /** A constant that is at least `limit`, for the planner's row estimates. */
  readonly atMost: number;
  /** Whether to lock the jobs, and skip those that are locked. */
  readonly locks?: boolean;
}

/** A lane of a definition with `limit`. */
export interface KeyedLane extends Lane {
  readonly limit: Limit;
}

/** A key that had room and a due job in `lane`, when it was read without a lock. */
export interface ProposedKey {
  readonly key: string;
  readonly lane: KeyedLane;
  readonly room: number;
  /** Whether `durable_job_key` had a row for it. */
  readonly hasRow: boolean;
  /** Whether the definition or an operator limits its rate. */
  readonly hasRate: boolean;
}

export interface KeyClaim extends Pick<ClaimRequest, 'executorId' | 'limit' | 'maxSuspicion'> {
  /** In the order of their turns. All lanes have the same priority. */
  readonly keys: readonly ProposedKey[];
  /** The most jobs to start of one key in one lane. */
  readonly depth: number;
  readonly now: Micros;
}

/** A limit key whose row the transaction has locked. `limit` is null if the job's definition has none. */
export interface LockedKey {
  readonly key: string;
  readonly limit: Limit | null;
}
