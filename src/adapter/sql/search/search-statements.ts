import type { Micros } from '../../../core/basics/clock.ts';
import type { SearchPosition } from '../../../core/contracts/job-queries.ts';
import type { FinishedState } from '../../../core/job/states.ts';
import { atOrAfter } from '../conditions.ts';
import { foundColumns, type FoundJobRow, type RowKey, type SnapshotRow } from '../job-row.ts';
import { Raw, sql, type Command, type Run, type Statement } from '../statement.ts';
import { unionAll } from '../syntax.ts';
import type { Numeric } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import type { BatchLookups, TextFunctions } from './filters.ts';
import { afterCursor, byCreationTime, orders, type SmallSet } from './ranges.ts';

/**
 * A database's queries for reading jobs in a sort order. Each one names its index or leaves the planner no alternative,
 * because a wrong estimate of the number of matches makes the planner read all jobs.
 */
export interface SearchStatements<R = FoundJobRow> extends TextFunctions, BatchLookups {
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
  /** A value that is equal only for identical texts under any collation, and is quick to sort. */
  digest(column: Raw): Statement;
  /** Runs a query for one job with each key. Set if that is quicker to plan than a union of the queries. */
  forEachKey?<Row>(keys: readonly RowKey[], query: (key: SoughtKey) => Statement<Row>): Statement<Row>;
  /** A range condition that covers all ids with the prefix and few others; null if the collation has no such range. */
  idsFrom(run: Run, prefix: string): Promise<Statement | null>;
  /**
   * The hashes (`hash`) of the scopes that have jobs, at one primary key lookup per scope.
   *
   * @param after the last hash of the previous page; '' for the first page
   */
  scopeHashes(t: Tables, after: string, limit: number): Command<{ readonly hash: string }>;

  /** Jobs by creation time. Uses the index `durable_job_listing`. */
  created(t: Tables, part: RangePart, order: CreationOrder): Statement<R>;
  /** Most recently finished first. Uses `durable_job_finished`, one range per state. */
  ended(t: Tables, states: readonly FinishedState[], part: RangePart): Statement<R>;
  /** Earliest due first. Uses `durable_job_claim`, one range per lane (queue, name, version and priority). A database that can't join the lanes with their ranges reads them first, with `run`. */
  due(run: Run, t: Tables, part: DuePart): Promise<Statement<R>>;
  /**
   * Like `due`, for a filter on lane columns only, but it finds the end of the page itself, which saves a round trip.
   * Without it, `dueTimes` finds that end and `due` reads the page.
   */
  duePage?(t: Tables, page: DuePage): Statement<R>;
  /** For the `most` lanes that are due first: the due and creation times of the next jobs, as `<due> <created>,…`. */
  dueTimes(t: Tables, part: DueTimesPart): Command<DueTimesRow>;
  /** Reads a small set through its indexes and sorts it. The set may have grown a little since it was counted. */
  readSmallSet(t: Tables, set: SmallSet, order: Raw, part: Pick<Part, 'matching' | 'limit'>): Statement<R>;

  /**
   * The dependency graph around a job, nearest first; a deleted job is a row of nulls. Follows at most `limit` parents
   * and `limit` children of each job.
   */
  dependencyGraph(t: Tables, key: RowKey, limit: number): Command<GraphRow>;
}

/** A job's primary key, or the columns of an enclosing query that hold it. */
export type SoughtKey = RowKey | readonly [scopeHash: Raw, id: Raw];

export type DueTimesRow = { readonly times: string | null; readonly share: Numeric };

export type CreationOrder = keyof typeof byCreationTime;

export type BoundRow = { readonly part_end: Numeric | null };

export type GraphRow = SnapshotRow | { readonly id: null };

interface Part {
  /** Conditions, each of which begins with `and`. */
  readonly matching: Statement;
  /** The cursor; null for the first page. */
  readonly after: SearchPosition | null;
  readonly limit: number;
}

/** The arguments of `created` and `ended`: the creation or finish times in `range` are scanned. */
interface RangePart extends Part {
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

/** The searches that read a range of one index, for a database that takes index hints. */
export function rangeScans(forceIndex: (name: string) => Raw): Pick<SearchStatements, 'idsFrom' | 'created' | 'ended'> {
  return {
    // Ids are compared bytewise and contain no character above `~`.
    idsFrom: async (_, prefix) => sql`id >= ${prefix} and id < ${`${prefix}\x7f`}`,

    created: (t, { range, after, matching, limit }, order) => sql`
      select ${foundColumns}
      from ${t.job} ${forceIndex('durable_job_listing')}
      where created_at <= ${range.last} and created_at ${atOrAfter(range.first)} ${afterCursor(order, after)} ${matching}
      order by ${orders[order]}
      limit ${limit}
    `,

    ended: (t, states, { range, after, matching, limit }) => {
      const parts = states.map((state): Statement<FoundJobRow> => {
        return sql`select * from (
          select ${foundColumns}
          from ${t.job} ${forceIndex('durable_job_finished')}
          where state = ${state} and finished_at is not null and finished_at <= ${range.last} and finished_at ${atOrAfter(range.first)}
            ${afterCursor('ended', after)} ${matching}
          order by ${orders.ended}
          limit ${limit}
        ) as part`;
      });

      return sql<FoundJobRow>`${unionAll(parts)} order by ${orders.ended} limit ${limit}`;
    },
  };
}

/**
 * The due and creation times of the next jobs in the `most` lanes that are due first, up to `share` jobs per lane. A
 * lane is the queued jobs with one queue, name, version and priority.
 *
 * @param waitingLanes the CTE `lane`: the lanes with queued jobs
 * @param joined the database's aggregate that joins `times` with commas
 */
export function dueTimes(t: Tables, waitingLanes: Statement, { lanes, after, share, most }: DueTimesPart, joined: Raw) {
  const follows = sql`
    queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued'
    and (next_run_at, created_at) >= (${after?.at ?? 0}, ${after?.createdAt ?? 0})
  `;

  return sql<DueTimesRow>`
    with ${waitingLanes},
    first_lanes as (
      select lane.*, (
        select next_run_at from ${t.job} where ${follows} order by next_run_at, created_at limit 1
      ) as first_due_at
      from lane
      where 1 = 1 ${lanes}
      order by first_due_at nulls last
      limit ${most}
    )
    select (
      select ${joined} from (
        select next_run_at || ' ' || created_at as times
        from ${t.job}
        where ${follows}
        order by next_run_at, created_at
        limit ${share}
      ) as part
    ) as times, ${share} as share
    from first_lanes
    where first_due_at is not null
  `;
}

/**
 * The creation time of the job that follows `count` others in the range. It is the bound for a search statement
 * that may examine `count` jobs. An index-only scan.
 */
export function createdAtBound(t: Tables, { first, last }: InstantRange, count: number, order: CreationOrder) {
  return sql<BoundRow>`
    select created_at as part_end
    from ${t.job} ${t.syntax.useIndex('durable_job_listing')}
    where created_at <= ${last} and created_at >= ${first}
    order by ${byCreationTime[order]}
    limit 1 offset ${t.syntax.limit(count)}
  `;
}

/**
 * Like `createdAtBound`, for finish times. Each state gets an equal share of `count`, and the latest bound is returned, so
 * that all states are read up to the same time.
 */
export function finishedAtBound(
  t: Tables,
  states: readonly FinishedState[],
  { first, last }: InstantRange,
  count: number,
) {
  const ends = states.map(state => {
    return sql`select * from (
      select finished_at
      from ${t.job} ${t.syntax.useIndex('durable_job_finished')}
      where state = ${state} and finished_at is not null and finished_at <= ${last} and finished_at >= ${first}
      order by finished_at desc
      limit 1 offset ${t.syntax.limit(Math.ceil(count / states.length))}
    ) as share`;
  });

  return sql<BoundRow>`select max(finished_at) as part_end from (${ends.reduce((all, end) => sql`${all} union all ${end}`)}) as shares`;
}

/** The characters allowed in ids: printable ASCII without the space. */
const idCharacters = Array.from({ length: 94 }, (_, index) => String.fromCharCode(33 + index)).join('');
const lettersAndDigits = 'abcdefghijklmnopqrstuvwxyz0123456789';

/**
 * Finds the id character that PostgreSQL's collation sorts last. All ids with a prefix then lie between the prefix and
 * the prefix padded with that character.
 *
 * Returns null if the collation has contractions (`ch` after `h` in Czech) or sorts digits numerically, because ids
 * with a common prefix aren't contiguous there. An index with another collation isn't worth its cost on every insert.
 *
 * @param collation defaults to the database's collation, which the id column uses
 */
export function lastIdCharacter(collation?: string) {
  const collated = new Raw(collation === undefined ? '' : `collate "${collation}"`);

  return sql<{ last_character: string | null }>`
    with greatest_symbol as (select max(symbol ${collated}) as symbol from unnest(string_to_array(${idCharacters}, null)) as symbols(symbol)),
    common(symbol) as (select unnest(string_to_array(${lettersAndDigits}, null)))
    select case when exists (
      select 1 from common a cross join common b cross join greatest_symbol
      where (a.symbol || b.symbol) ${collated} not between a.symbol and a.symbol || repeat(greatest_symbol.symbol, 3)
    ) then null else symbol end as last_character
    from greatest_symbol
  `;
}

/** `SearchStatements.scopeHashes` as a skip scan. */
export function scopeHashes(t: Tables, after: string, limit: number) {
  return sql<{ hash: string }>`
    with recursive scope(hash) as (
      select min(scope_hash) from ${t.job} where scope_hash > ${after}
      union all
      select (select min(j.scope_hash) from ${t.job} j where j.scope_hash > scope.hash) from scope where scope.hash is not null
    )
    select hash from scope where hash is not null limit ${limit}
  `;
}
