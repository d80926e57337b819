import type { Micros } from '../../../core/basics/time.ts';
import type { SearchPosition } from '../../../core/contracts/operator-queries.ts';
import type { FinishedState } from '../../../core/job/states.ts';
import type { RowKey } from '../dialect.ts';
import type { Run } from '../session.ts';
import type { Raw, Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { SmallSet } from './small-sets.ts';

/**
 * How a database reads jobs in an order. Each statement names the index that it follows, or leaves the planner no other: that one
 * guesses how many jobs match, and where it is wrong it reads them all.
 */
export interface SearchStatements {
  /** How many jobs a search looks at, unless it is told. */
  readonly examined: number;
  /** How many of them one statement looks at. On SQLite, nothing else happens in the process meanwhile. */
  readonly examinedAtOnce: number;
  /** How many entries of an index one statement may count. */
  readonly countedAtOnce: number;
  /** The most jobs of a set that is read whole. They lie anywhere in the table. */
  readonly few: number;
  /** The function for the place of a text in another one; 0: it isn't there. */
  readonly positionOf: Raw;
  /** A range of ids that has all with a prefix, and few others; null: their collation has no such range. */
  idsFrom(run: Run, prefix: string): Promise<Statement | null>;

  /** The newest first, by `durable_job_listing`. */
  created(t: Tables, part: BackwardPart): Statement;
  /** The last that ended first, by `durable_job_finished`, state by state. */
  ended(t: Tables, states: readonly FinishedState[], part: BackwardPart): Statement;
  /** The first that is due first, by `durable_job_claim`, lane by lane. */
  due(t: Tables, part: DuePart): Statement;
  /** A page of whole lanes in one statement, for a database to which each is a round trip. Otherwise `dueTimes`, then `due`. */
  duePage?(t: Tables, page: DuePage): Statement;
  /** For the `most` lanes that are due first the times of their next jobs: `<due> <created>,…`. */
  dueTimes(t: Tables, part: DueTimesPart): Statement;
  /** Jobs of a small set, read by its index and sorted. It may have grown a little since it was counted. */
  ofSet(t: Tables, set: SmallSet, order: Raw, part: Pick<Part, 'matching' | 'limit'>): Statement;

  /**
   * A job and those that it is connected to by waiting, the closest first; one that was deleted has a row of nulls. Looks at `limit`
   * parents and children of each.
   */
  family(t: Tables, key: RowKey, limit: number): Statement;
}

interface Part {
  /** Conditions, each of which begins with `and`. */
  readonly matching: Statement;
  /** Null: from the beginning. */
  readonly after: SearchPosition | null;
  readonly limit: number;
}

/** A part of an order whose last instant comes first. */
export interface BackwardPart extends Part {
  readonly range: InstantRange;
}

/** Both ends belong to it. */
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
  /** How many of each lane; may count `lane`, which has all of them. */
  readonly share: Statement;
}

export type SearchTimes = Pick<SearchPosition, 'at' | 'createdAt'>;
