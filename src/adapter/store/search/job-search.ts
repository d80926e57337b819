import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { ListedJob, ListPosition } from '../../../core/contracts/queries/job-queries.ts';
import type {
  JobOrder,
  SearchAnswer,
  SearchPosition,
  SearchRequest,
} from '../../../core/contracts/queries/operator-queries.ts';
import { scopeHash } from '../../../core/job/scope.ts';
import { storedMetadataOf } from '../../../core/job/stored-fields.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { memberSetOf } from '../../sql/search/queries.ts';
import { matching } from '../../sql/search/filters.ts';
import { afterCursor, countSets, orders, smallSetsFor, type SmallSet } from '../../sql/search/ranges.ts';
import type { SearchStatements, SearchTimes } from '../../sql/search/search-statements.ts';
import { toSnapshot } from '../../sql/job-row.ts';
import type { Session } from '../../sql/session.ts';
import { sql, type Row, type Statement } from '../../sql/statement.ts';
import type { SearchOrder } from './search-order.ts';
import { searchOrderFor } from './search-orders.ts';

export interface FoundRow {
  readonly row: Row;
  readonly position: SearchPosition;
}

export interface Found extends Omit<SearchAnswer, 'jobs'> {
  readonly rows: readonly FoundRow[];
}

/**
 * Finds jobs by any filter, in statements that each scan a bounded number of rows. If an index contains exactly the
 * matches, it reads that index. If a few jobs that an index finds (`SmallSet`, for example by id) include all matches,
 * it reads and sorts them all. Otherwise it scans the index of the sort order.
 */
export class JobSearch {
  readonly #session: Session;
  readonly #statements: SearchStatements;

  constructor(session: Session, statements: SearchStatements) {
    this.#session = session;
    this.#statements = statements;
  }

  async find(filter: JobFilter, request: SearchRequest): Promise<Found> {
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

  /** Lists matching jobs, newest first. */
  async list(filter: JobFilter, after: ListPosition | null, limit: number): Promise<ListedJob[]> {
    let place: SearchPosition | null = after && {
      at: after.createdAt,
      createdAt: after.createdAt,
      scopeHash: scopeHash(after.scope),
      id: after.id,
    };
    let found: Found;
    // Keep searching past empty pages, because an empty result means the end of the list.
    do {
      found = await this.find(filter, { order: 'created', after: place, limit, examine: Infinity });
      place = found.next;
    } while (found.rows.length === 0 && place !== null);

    return found.rows.map(({ row, position }) => {
      const job = toSnapshot(row);
      return { job, position: { createdAt: position.createdAt, scope: job.scope, id: job.id } };
    });
  }

  async #inSet(set: SmallSet, matches: Statement, filter: JobFilter, request: SearchRequest): Promise<Found> {
    const { read, tables } = this.#session;
    const part = { matching: sql`${afterCursor(request.order, request.after)} ${matches}`, limit: request.limit + 1 };

    return pageOf(await read(this.#statements.readSmallSet(tables, set, orders[request.order], part)), filter, request);
  }

  async #inOrder(order: SearchOrder, filter: JobFilter, request: SearchRequest): Promise<Found> {
    const { limit, examine } = request;
    const rows: Row[] = [];
    let left = examine ?? this.#statements.examined;
    let place = request.after;

    for (;;) {
      const count = Math.min(left, this.#statements.examinedPerStatement);
      const end = order.isExact ? null : await order.endOf(place, count);
      rows.push(...(await order.read(place, end, limit + 1 - rows.length)));
      if (end === null || rows.length > limit) {
        return pageOf(rows, filter, request);
      }

      place = behind(end, request.order);
      left -= count;
      if (left <= 0) {
        return { ...pageOf(rows, filter, request), next: place, searchedTo: rows.length < limit ? end.at : null };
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
    const { read, tables } = this.#session;
    const begins = filter.idPrefix === undefined ? null : await this.#statements.idsFrom(read, filter.idPrefix);
    const scopes =
      filter.scope === undefined && (filter.ids !== undefined || begins !== null) ? await this.#scopes(filter) : null;
    const sets = smallSetsFor(filter, order, { scopes, begins });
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

    return rows.length > most ? null : rows.map(({ hash }) => hash as string);
  }
}

/** Bounds the size of the statement that lists the scopes. */
const maxScopes = 500;

/** Cuts the rows to the page size. An extra row means that there is a next page. */
function pageOf(rows: readonly Row[], filter: JobFilter, { order, limit }: SearchRequest): Found {
  const found = rows.slice(0, limit).map(row => ({ row, position: positionOf(row, order) }));

  return {
    rows: filter.metadata === undefined ? found : found.filter(({ row }) => hasLabels(row, filter.metadata!)),
    next: rows.length > limit ? found.at(-1)!.position : null,
    searchedTo: null,
  };
}

function positionOf(row: Row, order: JobOrder): SearchPosition {
  const at = { created: row.created_at, ended: row.finished_at, due: row.next_run_at }[order];
  const key = { scopeHash: row.scope_hash as string, id: row.id as string };

  return { at: Number(at), createdAt: Number(row.created_at), ...key };
}

/**
 * Rechecks the filter's metadata entries (labels) exactly. The SQL compares them as text, which over-matches labels
 * made only of punctuation.
 */
function hasLabels(row: Row, labels: Readonly<Record<string, string>>): boolean {
  const metadata = storedMetadataOf(row.metadata);
  return Object.entries(labels).every(([label, value]) => metadata[label] === value);
}

/** The cursor after all jobs with these timestamps and before the next timestamp. */
function behind({ at, createdAt }: SearchTimes, order: JobOrder): SearchPosition {
  return order === 'due'
    ? { at, createdAt: createdAt + 1, scopeHash: '', id: '' }
    : { at: at - 1, createdAt: 0, scopeHash: afterAllHashes, id: '' };
}

/** Sorts after every scope hash, because hashes are hexadecimal. */
const afterAllHashes = 'g';
