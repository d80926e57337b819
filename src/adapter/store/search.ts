import type { Instant } from '../../core/input/instant.ts';
import { microsOf } from '../../core/basics/clock.ts';
import type {
  JobFilter,
  JobOrder,
  ListedJob,
  SearchAnswer,
  SearchPosition,
  SearchRequest,
} from '../../core/contracts/job-queries.ts';
import type { ListRequest } from '../../core/contracts/store.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import { finishedStates, isFinished, type FinishedState } from '../../core/job/states.ts';
import { storedMetadataOf } from '../../core/job/stored-fields.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { oneOf } from '../sql/conditions.ts';
import { toSnapshot, type FoundJobRow } from '../sql/job-row.ts';
import { hasOnly, matching } from '../sql/search/filters.ts';
import { memberSetOf, type BriefRow } from '../sql/search/queries.ts';
import {
  afterCursor,
  allLanes,
  countSets,
  ofSubject,
  orders,
  smallSetsFor,
  type SmallSet,
} from '../sql/search/ranges.ts';
import {
  createdAtBound,
  finishedAtBound,
  type BoundRow,
  type CreationOrder,
  type DueTimesPart,
  type DueTimesRow,
  type InstantRange,
  type SearchStatements,
  type SearchTimes,
} from '../sql/search/search-statements.ts';
import type { Session } from '../sql/session.ts';
import { sql, type Statement } from '../sql/statement.ts';

interface FoundRow<R> {
  readonly row: R;
  readonly position: SearchPosition;
}

interface Found<R> extends Omit<SearchAnswer, 'jobs'> {
  readonly rows: ReadonlyArray<FoundRow<R>>;
}

/**
 * Finds jobs by any filter, in statements that each scan a bounded number of rows. If an index contains exactly the
 * matches, it reads that index. If a few jobs that an index finds (`SmallSet`, for example by id) include all matches,
 * it reads and sorts them all. Otherwise it scans the index of the sort order. The choice is a fixed overhead in a
 * large table: it counts up to `maxSmallSetSize` entries of each index that fits the filter. If all have more, it reads
 * `examinedPerStatement` entries to limit the range that the next statement searches.
 */
export class JobSearch<R extends BriefRow> {
  readonly #session: Session;
  readonly #statements: SearchStatements<R>;

  constructor(session: Session, statements: SearchStatements<R>) {
    this.#session = session;
    this.#statements = statements;
  }

  async find(filter: JobFilter, request: SearchRequest): Promise<Found<R>> {
    const members = await this.#fewMembers(filter);
    if (members !== null) {
      const others = matching(this.#session.tables, { ...filter, batchOf: undefined }, this.#statements);
      return this.#inSet(members, others, filter, request);
    }

    const matches = matching(this.#session.tables, filter, this.#statements);
    const order = searchOrderFor(request.order, {
      session: this.#session,
      statements: this.#statements,
      filter,
      matching: matches,
    });
    const set = order.isExact ? null : await this.#smallSetFor(filter, request.order);

    return set === null ? this.#inOrder(order, filter, request) : this.#inSet(set, matches, filter, request);
  }

  async list(
    this: JobSearch<FoundJobRow>,
    filter: JobFilter,
    { after, limit, isOldestFirst }: ListRequest,
  ): Promise<ListedJob[]> {
    const order = isOldestFirst ? 'oldest' : 'created';
    let place: SearchPosition | null = after && {
      at: after.createdAt,
      createdAt: after.createdAt,
      scopeHash: scopeHash(after.scope),
      id: after.id,
    };
    let found: Found<FoundJobRow>;
    // Keep searching past empty pages, because an empty result means the end of the list.
    do {
      found = await this.find(filter, { order, after: place, limit, examine: Infinity });
      place = found.next;
    } while (found.rows.length === 0 && place !== null);

    return found.rows.map(({ row, position }) => {
      const job = toSnapshot(row);
      return { job, position: { createdAt: position.createdAt, scope: job.scope, id: job.id } };
    });
  }

  async #inSet(set: SmallSet, matches: Statement, filter: JobFilter, request: SearchRequest): Promise<Found<R>> {
    const { read, tables } = this.#session;
    const part = { matching: sql`${afterCursor(request.order, request.after)} ${matches}`, limit: request.limit + 1 };

    return pageOf(await read(this.#statements.readSmallSet(tables, set, orders[request.order], part)), filter, request);
  }

  async #inOrder(order: SearchOrder<R>, filter: JobFilter, request: SearchRequest): Promise<Found<R>> {
    const { limit, examine } = request;
    let rows: R[] = [];
    let left = examine ?? this.#statements.examined;
    let place = request.after;

    for (;;) {
      const count = Math.min(left, this.#statements.examinedPerStatement);
      const end = order.isExact ? null : await order.endOf(place, count);
      rows = rows.concat(await order.read(place, end, limit + 1 - jobsIn(rows)));
      if (end === null || jobsIn(rows) > limit) {
        return pageOf(rows, filter, request);
      }

      place = behind(end, request.order);
      left -= count;
      if (left <= 0) {
        return { ...pageOf(rows, filter, request), next: place, searchedTo: jobsIn(rows) < limit ? end.at : null };
      }
      await nextTurn();
    }
  }

  /** The jobs that the filter `batchOf` selects, unless they are too many to sort for each page. */
  async #fewMembers(filter: JobFilter): Promise<SmallSet | null> {
    const members = memberSetOf(this.#session.tables, this.#statements, filter);
    if (members === null) {
      return null;
    }

    const [size] = await this.#session.read(members.size);
    return Number(size!.total) <= this.#statements.maxSmallSetSize ? members.jobs : null;
  }

  async #smallSetFor(filter: JobFilter, order: JobOrder): Promise<SmallSet | null> {
    // Counted by itself, because counting the other sets reads thousands of unrelated index entries.
    const subjectSet =
      filter.subject === undefined ? null : await this.#firstSmall([[ofSubject(filter, filter.subject)]]);
    if (subjectSet !== null) {
      return subjectSet;
    }

    const { read } = this.#session;
    const begins = filter.idPrefix === undefined ? null : await this.#statements.idsFrom(read, filter.idPrefix);
    const scopes =
      filter.scope === undefined && (filter.ids !== undefined || begins !== null) ? await this.#scopes(filter) : null;

    return this.#firstSmall(smallSetsFor(filter, order, { scopes, begins }));
  }

  async #firstSmall(sets: readonly SmallSet[]): Promise<SmallSet | null> {
    const { read, tables } = this.#session;
    if (sets.length === 0) {
      return null;
    }
    const most = this.#statements.maxSmallSetSize;
    const [counts] = await read(countSets(tables, sets, most + 1));

    return sets.find((_, index) => Number(counts![`set_${index}`]) <= most) ?? null;
  }

  /**
   * The hashes of all scopes (job namespaces; ids are indexed only within a scope), or null if there are too many
   * scopes to look up the ids in each.
   */
  async #scopes({ ids }: JobFilter): Promise<string[] | null> {
    const { read, tables } = this.#session;
    const most = Math.min(maxScopes, Math.floor(this.#statements.maxSmallSetSize / Math.max(1, ids?.length ?? 1)));
    const rows = await read(this.#statements.scopeHashes(tables, '', most + 1));

    return rows.length > most ? null : rows.map(({ hash }) => hash);
  }
}

/** Bounds the size of the statement that lists the scopes. */
const maxScopes = 500;

/** Cuts the rows to the page size. An extra row means that there is a next page. */
function pageOf<R extends BriefRow>(rows: readonly R[], filter: JobFilter, { order, limit }: SearchRequest): Found<R> {
  const isMore = jobsIn(rows) > limit;
  const found = rows.slice(0, isMore ? -1 : limit).map(row => ({ row, position: positionOf(row, order) }));

  return {
    rows: filter.metadata === undefined ? found : found.filter(({ row }) => hasLabels(row, filter.metadata!)),
    next: isMore ? found.at(-1)!.position : null,
    searchedTo: null,
  };
}

function jobsIn(rows: readonly BriefRow[]): number {
  return rows.reduce((sum, row) => sum + Number(row.job_count ?? 1), 0);
}

function positionOf(row: BriefRow, order: JobOrder): SearchPosition {
  const at = { created: row.created_at, oldest: row.created_at, ended: row.finished_at, due: row.next_run_at }[order];
  const key = { scopeHash: row.scope_hash, id: row.id };

  return { at: Number(at), createdAt: Number(row.created_at), ...key };
}

/**
 * Rechecks the filter's metadata entries (labels) exactly. The SQL compares them as text, which over-matches labels
 * made only of punctuation.
 */
function hasLabels(row: BriefRow, labels: Readonly<Record<string, string>>): boolean {
  const metadata = storedMetadataOf(row.metadata);
  return Object.entries(labels).every(([label, value]) => metadata[label] === value);
}

/** The cursor after all jobs with these timestamps and before the next timestamp. */
function behind({ at, createdAt }: SearchTimes, order: JobOrder): SearchPosition {
  if (order === 'oldest') return { at: at + 1, createdAt: 0, scopeHash: '', id: '' };

  return order === 'due'
    ? { at, createdAt: createdAt + 1, scopeHash: '', id: '' }
    : { at: at - 1, createdAt: 0, scopeHash: afterAllHashes, id: '' };
}

/** Sorts after every scope hash, because hashes are hexadecimal. */
const afterAllHashes = 'g';

/**
 * Orders queued jobs by due time. Their index is sorted only within a lane (queue + name + version + priority), so the
 * next due times of all lanes are merged here to determine how far each lane must be read.
 */
function byDueTime<R>({ session: { read, tables }, statements, filter, matching }: OrderParts<R>): SearchOrder<R> {
  const isExact = hasOnly(filter, ['states', 'queues', 'names', 'dueAfter']);
  const lanes = sql`${oneOf(sql`lane_queue`, filter.queues)} ${oneOf(sql`lane_name`, filter.names)}`;
  const endOf = async (after: SearchPosition | null, count: number, part: Pick<DueTimesPart, 'most' | 'share'>) => {
    const rows = await read(statements.dueTimes(tables, { lanes, after, ...part }));
    return mergedEnd(rows.map(timesOf), count);
  };

  return {
    isExact,
    read: async (cursor, to, limit) => {
      const after = startOf(cursor, filter.dueAfter);
      if (isExact && statements.duePage !== undefined) {
        return read(statements.duePage(tables, { lanes, after, limit }));
      }

      // Only the `limit + 1` lanes whose next jobs are due earliest can contain jobs of the next page.
      const part = { most: limit + 1, share: sql`${limit}` };
      // Skip jobs with exactly the cursor's timestamps: they may all be listed already, so they can't fill a page.
      const later = after && { ...after, createdAt: after.createdAt + 1 };
      const end = to ?? (isExact ? await endOf(later, limit, part) : null) ?? endOfTime;
      return read(await statements.due(read, tables, { lanes, after, to: end, matching, limit }));
    },
    endOf: (after, count) => {
      const share = sql`(select ${tables.syntax.cast(sql`${count} / count(*) + 1`, 'integer')} from lane)`;
      return endOf(startOf(after, filter.dueAfter), count, { most: allLanes, share });
    },
  };
}

/** Moves the cursor past the jobs that `dueAfter` excludes, so that a backlog of due jobs isn't scanned. */
function startOf(cursor: SearchPosition | null, dueAfter: Instant | undefined): SearchPosition | null {
  if (dueAfter === undefined || (cursor !== null && cursor.at > microsOf(dueAfter))) {
    return cursor;
  }

  return { at: microsOf(dueAfter) + 1, createdAt: 0, scopeHash: '', id: '' };
}

const endOfTime: SearchTimes = { at: Number.MAX_SAFE_INTEGER, createdAt: Number.MAX_SAFE_INTEGER };

/**
 * Where a read of about `count` jobs ends: the due and creation times of the job at offset `count` of the merged lanes
 * or, if earlier, the last times read from a lane that may have more.
 */
function mergedEnd(lanes: readonly LaneTimes[], count: number): SearchTimes | null {
  const cut = lanes.filter(({ times, share }) => times.length >= share).map(({ times }) => times.at(-1)!);
  const inOrder = lanes.flatMap(({ times }) => times).sort(compareTimes);

  return [...cut, ...inOrder.slice(count, count + 1)].sort(compareTimes)[0] ?? null;
}

interface LaneTimes {
  /** The number of timestamps requested from this lane. */
  readonly share: number;
  readonly times: readonly SearchTimes[];
}

function timesOf({ times, share }: DueTimesRow): LaneTimes {
  const pairs = times === null ? [] : times.split(',').map(pair => pair.split(' ').map(Number));
  return { share: Number(share), times: pairs.map(([at, createdAt]) => ({ at: at!, createdAt: createdAt! })) };
}

function compareTimes(a: SearchTimes, b: SearchTimes): number {
  return a.at - b.at || a.createdAt - b.createdAt;
}

/** Reads jobs by creation, finish or due time, one time range per call, so that each statement scans few rows. */
interface SearchOrder<R> {
  /** Whether every job in the index range that is read matches the filter, so that a read needs no end bound. */
  readonly isExact: boolean;
  /** Reads up to `limit` matching jobs between `after` and `to`. @param to null for no end bound */
  read(after: SearchPosition | null, to: SearchTimes | null, limit: number): Promise<R[]>;
  /** The `to` for the next `read`: the timestamps of the job about `count` rows past `after`. Null if fewer remain. */
  endOf(after: SearchPosition | null, count: number): Promise<SearchTimes | null>;
}

interface OrderParts<R> {
  readonly session: Session;
  readonly statements: SearchStatements<R>;
  readonly filter: JobFilter;
  readonly matching: Statement;
}

function searchOrderFor<R>(order: JobOrder, parts: OrderParts<R>): SearchOrder<R> {
  return order === 'ended' ? byEnd(parts) : order === 'due' ? byDueTime(parts) : byCreation(parts, order);
}

function byCreation<R>(
  { session: { read, tables }, statements, filter, matching }: OrderParts<R>,
  order: CreationOrder,
): SearchOrder<R> {
  const rangeOf = rangesWithin(filter.createdFrom, filter.createdBefore, order === 'oldest');
  const isExact = hasOnly(filter, ['createdFrom', 'createdBefore']);
  const conditions = isExact ? nothingElse : matching;

  return {
    isExact,
    read: (after, to, limit) => {
      return read(statements.created(tables, { range: rangeOf(after, to), after, matching: conditions, limit }, order));
    },
    endOf: async (after, count) => endIn(await read(createdAtBound(tables, rangeOf(after, null), count, order))),
  };
}

function byEnd<R>({ session: { read, tables }, statements, filter, matching }: OrderParts<R>): SearchOrder<R> {
  const asked = filter.states ?? finishedStates;
  const states = [...new Set(asked.filter((state): state is FinishedState => isFinished(state)))];
  const rangeOf = rangesWithin(filter.finishedFrom, filter.finishedBefore);
  const isExact = hasOnly(filter, ['states', 'finishedFrom', 'finishedBefore']);
  const conditions = isExact ? nothingElse : matching;

  return {
    isExact,
    read: async (after, to, limit) => {
      const part = { range: rangeOf(after, to), after, matching: conditions, limit };
      return states.length === 0 ? [] : read(statements.ended(tables, states, part));
    },
    endOf: async (after, count) => {
      return states.length === 0
        ? null
        : endIn(await read(finishedAtBound(tables, states, rangeOf(after, null), count)));
    },
  };
}

/**
 * No extra conditions, because the range already covers the filter. With the condition repeated, PostgreSQL estimates a
 * single row, and reads and sorts a whole day of finished jobs to return the last thousand.
 */
const nothingElse = sql``;

/** Builds the time ranges of a scan, clamped to the filter's bounds. */
function rangesWithin(from: Instant | undefined, before: Instant | undefined, isAscending = false) {
  const earliest = from === undefined ? 0 : microsOf(from);
  const latest = before === undefined ? Number.MAX_SAFE_INTEGER : microsOf(before) - 1;

  return (after: SearchPosition | null, to: SearchTimes | null): InstantRange => {
    const [first, last] = isAscending ? [after, to] : [to, after];
    return { first: Math.max(earliest, first?.at ?? 0), last: Math.min(latest, last?.at ?? latest) };
  };
}

function endIn([row]: readonly BoundRow[]): SearchTimes | null {
  const end = row?.part_end;
  return end === null || end === undefined ? null : { at: Number(end), createdAt: 0 };
}
