import type { Micros } from '../../../core/basics/time.ts';
import type { SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import type { FinishedState } from '../../../core/job/states.ts';
import type { RowKey } from '../job-row.ts';
import type { Command, Raw, Run, Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { BatchLookups } from './batch-filter.ts';
import type { TextFunctions } from './matching.ts';
import type { SmallSet } from './small-sets.ts';

/**
 * A database's queries for reading jobs in a sort order. Each one names its index or leaves the planner no alternative,
 * because a wrong estimate of the number of matches makes the planner read all jobs.
 */
export interface SearchStatements extends TextFunctions, BatchLookups {
  /** The default of the list option `examine`: how many jobs one call tests against its filter before it returns. */
  readonly examined: number;
  /**
   * The most jobs that one statement tests against a filter. On SQLite a statement blocks the event loop while it runs.
   */
  readonly examinedPerStatement: number;
  /** The most index entries that one statement reads when it counts queued jobs. */
  readonly countedPerStatement: number;
  /**
   * The maximum size of a `SmallSet` (index ranges that cover all matches, unsorted) that is read in full. Its rows are
   * scattered across the table.
   */
  readonly maxSmallSetSize: number;
  /** A range condition that covers all ids with the prefix and few others; null if the collation has no such range. */
  idsFrom(run: Run, prefix: string): Promise<Statement | null>;
  /**
   * The hashes (`hash`) of the scopes that have jobs, at one primary key lookup per scope.
   *
   * @param after the last hash of the previous page; '' for the first page
   */
  scopeHashes(t: Tables, after: string, limit: number): Command;

  /** Jobs by creation time, newest first. Uses the index `durable_job_listing`. */
  created(t: Tables, part: BackwardPart): Statement;
  /** Most recently finished first. Uses `durable_job_finished`, one range per state. */
  ended(t: Tables, states: readonly FinishedState[], part: BackwardPart): Statement;
  /** Earliest due first. Uses `durable_job_claim`, one range per lane (queue, name, version and priority). A database that can't join the lanes with their ranges reads them first, with `run`. */
  due(run: Run, t: Tables, part: DuePart): Promise<Statement>;
  /**
   * Like `due`, for a filter on lane columns only, but it finds the end of the page itself, which saves a round trip.
   * Without it, `dueTimes` finds that end and `due` reads the page.
   */
  duePage?(t: Tables, page: DuePage): Statement;
  /** For the `most` lanes that are due first: the due and creation times of the next jobs, as `<due> <created>,…`. */
  dueTimes(t: Tables, part: DueTimesPart): Command;
  /** Reads a small set through its indexes and sorts it. The set may have grown a little since it was counted. */
  readSmallSet(t: Tables, set: SmallSet, order: Raw, part: Pick<Part, 'matching' | 'limit'>): Statement;

  /**
   * The dependency graph around a job, nearest first; a deleted job is a row of nulls. Follows at most `limit` parents
   * and `limit` children of each job.
   */
  dependencyGraph(t: Tables, key: RowKey, limit: number): Command;
}

interface Part {
  /** Conditions, each of which begins with `and`. */
  readonly matching: Statement;
  /** The cursor; null for the first page. */
  readonly after: SearchPosition | null;
  readonly limit: number;
}

/** The arguments of `created` and `ended`: the creation or finish times in `range` are scanned, latest first. */
export interface BackwardPart extends Part {
  readonly range: InstantRange;
}

/** Both bounds are inclusive. */
export interface InstantRange {
  readonly first: Micros;
  readonly last: Micros;
}

export interface DuePart extends Part {
  /** Conditions on the columns of the CTE `lane` (`lane_queue`, `lane_name`, …), each of which begins with `and`. */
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
