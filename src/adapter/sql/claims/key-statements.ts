import type { Micros } from '../../../core/basics/time.ts';
import type { ClaimRequest } from '../../../core/contracts/job-store.ts';
import type { Limit } from '../../../core/job/limit.ts';
import type { Lane } from './lane.ts';
import type { ColumnType } from '../job-columns.ts';
import type { Row, Session } from '../session.ts';
import type { Raw, Statement, Value } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The parts of a claim with limits per key whose SQL differs between databases. */
export interface KeyStatements {
  /** The column with a row's physical id. */
  readonly rowId: Raw;
  /** The function that returns its smallest argument. */
  readonly least: Raw;
  /** A subquery over a batch of rows. Undefined values are null. */
  readonly rows: <Column extends string>(
    rows: ReadonlyArray<Record<Column, Value | undefined>>,
    types: Types<Column>,
  ) => Statement;
  /** A join with the first jobs `j` of an index range, whose bounds may refer to the rows before it. */
  readonly joinJobs: (tables: Tables, range: JobRange) => Statement;
  /** The statements after which no other transaction starts jobs of the claim's keys. They skip keys that are locked. */
  readonly lockKeys: (tables: Tables, keys: readonly ProposedKey[]) => Statement[];
  /** Starts jobs of the keys that `lockKeys` has locked in this transaction, and writes their attempts. */
  claimJobs(session: Session, claim: KeyClaim): Promise<Row[]>;
  /**
   * Optional fast path: a batch that does all of the above.
   *
   * @param limitedQueue the queue of all lanes, if it has a concurrency limit
   */
  readonly claimInBatch?: (tables: Tables, claim: KeyClaim, limitedQueue: string | null) => Statement[];
}

export type Types<Column extends string> = Readonly<Record<Column, ColumnType | 'boolean'>>;

export interface JobRange {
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
