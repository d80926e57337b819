import type { Micros } from '../../../core/basics/time.ts';
import type { SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import type { FinishedState } from '../../../core/job/states.ts';
import type { RowKey } from '../job-row.ts';
import type { Run } from '../session.ts';
import type { Raw, Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { SmallSet } from './small-sets.ts';

/**
 * A database's queries for reading jobs in a sort order. Each one names its index or leaves the planner no alternative,
 * because a wrong estimate of the number of matches makes the planner read all jobs.
 */
export interface SearchStatements {
  /** How many jobs a search examines by default. */
  readonly examined: number;
  /** How many jobs one statement examines. On SQLite it blocks the event loop while it runs. */
  readonly examinedPerStatement: number;
  /** How many index entries one statement may count. */
  readonly countedPerStatement: number;
  /**
   * The maximum size of a `SmallSet` (index ranges that cover all matches, unsorted) that is read in full. Its rows are
   * scattered across the table.
   */
  readonly maxSmallSetSize: number;
  /** The substring position function, which returns 0 for no match. */
  readonly positionOf: Raw;
  /** A range condition that covers all ids with the prefix and few others; null if the collation has no such range. */
  idsFrom(run: Run, prefix: string): Promise<Statement | null>;

  /** Newest first. Uses `durable_job_listing`. */
  created(t: Tables, part: BackwardPart): Statement;
  /** Most recently finished first. Uses `durable_job_finished`, one range per state. */
  ended(t: Tables, states: readonly FinishedState[], part: BackwardPart): Statement;
  /** Earliest due first. Uses `durable_job_claim`, one range per lane (queue, name, version and priority). */
  due(t: Tables, part: DuePart): Statement;
  /** A page filtered only by lane, in one statement to save a round trip. The fallback is `dueTimes`, then `due`. */
  duePage?(t: Tables, page: DuePage): Statement;
  /** The times of the next jobs in the `most` lanes that are due first, as `<due> <created>,…` per lane. */
  dueTimes(t: Tables, part: DueTimesPart): Statement;
  /** Reads a small set through its indexes and sorts it. The set may have grown a little since it was counted. */
  readSmallSet(t: Tables, set: SmallSet, order: Raw, part: Pick<Part, 'matching' | 'limit'>): Statement;

  /**
   * The dependency graph around a job, nearest first; a deleted job is a row of nulls. Follows at most `limit` parents
   * and `limit` children of each job.
   */
  dependencyGraph(t: Tables, key: RowKey, limit: number): Statement;
}

interface Part {
  /** Conditions, each of which begins with `and`. */
  readonly matching: Statement;
  /** The cursor; null for the first page. */
  readonly after: SearchPosition | null;
  readonly limit: number;
}

/** A time range, scanned descending. */
export interface BackwardPart extends Part {
  readonly range: InstantRange;
}

/** Both bounds are inclusive. */
export interface InstantRange {
  readonly first: Micros;
  readonly last: Micros;
}

export interface DuePart extends Part {
  /** Conditions for lanes, each of which begins with `and`. */
  readonly lanes: Statement;
  readonly to: SearchTimes;
}

export type DuePage = Pick<DuePart, 'lanes' | 'after' | 'limit'>;

export interface DueTimesPart extends Pick<DuePart, 'lanes' | 'after'> {
  readonly most: number;
  /** An SQL expression for the number of jobs to read per lane. It may refer to the CTE `lane`, which has all lanes. */
  readonly share: Statement;
}

export type SearchTimes = Pick<SearchPosition, 'at' | 'createdAt'>;
