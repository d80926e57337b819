import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { compareTexts } from '../../core/basics/text.ts';
import {
  boundedCountOf,
  maxCount,
  type AwaitedParent,
  type Backlog,
  type BoundedCount,
  type JobFilter,
  type Lane,
  type LaneList,
  type LaneQueries,
  type StateCountFilter,
  type StateCounts,
} from '../../core/contracts/job-queries.ts';
import type { DueKey } from '../../core/contracts/limits.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { jobStates, type JobState } from '../../core/job/states.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { orphanedJobs } from '../sql/attempts.ts';
import type { LaneKeyRow } from '../sql/claims/conditions.ts';
import { countLanes, countLanesBefore, jobsAfterLane, positionOfJob, type LaneCountRow } from '../sql/claims/counts.ts';
import { awaitedParents } from '../sql/dependencies.ts';
import { beforeAllLanes, type LaneKey, type SqlDialect } from '../sql/dialect.ts';
import { hashedKey } from '../sql/job-row.ts';
import { matching } from '../sql/search/filters.ts';
import {
  countEachRange,
  countGroups,
  countInRange,
  countJobs,
  dueByQueue,
  laterInLane,
  type GroupRow,
  type RangeHead,
} from '../sql/search/queries.ts';
import { accessPathsFor, ofScope, ofState, ofSubject, type IndexRange } from '../sql/search/ranges.ts';
import { readTogether, type Session } from '../sql/session.ts';
import { sql, type Selected, type Statement } from '../sql/statement.ts';
import type { StoreDeps } from './store-deps.ts';

/** The maximum number of jobs counted per lane (queue + name + version + priority). */
const most = 10_000;
/** How much `sampleDueJobs` reads. */
const sample = { pages: 20, jobsPerPage: 100 };

/**
 * Queries queued jobs with a skip scan of the index from which executors claim them. The cost grows with the number of
 * lanes, not of jobs.
 */
export class MikroOrmLaneQueries implements LaneQueries {
  readonly #deps: Pick<StoreDeps, 'session' | 'clock' | 'dialect'>;

  constructor(deps: Pick<StoreDeps, 'session' | 'clock' | 'dialect'>) {
    this.#deps = deps;
  }

  async lanes(...[isAsked = () => true, late]: Parameters<Required<LaneQueries>['lanes']>): Promise<LaneList> {
    return readTogether(this.#deps.session, async session => {
      const reads = abortable(session, late);
      const found = await findLanes(reads, this.#deps.dialect);
      const count = this.#countAt(this.#deps.clock.now());
      const lanes = lanesOf(await countTogether(reads, found.filter(isAsked), count, { most }));

      return Object.freeze({ lanes: Object.freeze(lanes), isMore: found.length === maxLanes });
    });
  }

  async backlog(late?: AbortSignal): Promise<Backlog[]> {
    return readTogether(this.#deps.session, async session => {
      const reads = abortable(session, late);
      const found = await findLanes(reads, this.#deps.dialect);
      const now = this.#deps.clock.now();

      return found.length === maxLanes
        ? wholeBacklog(reads, now)
        : backlogOf(await countTogether(reads, found, this.#countAt(now), { most }), now);
    });
  }

  /** Each page starts after the last lane of the previous one, so a long lane takes at most one page. */
  async sampleDueJobs(dueBefore: Micros, late?: AbortSignal): Promise<DueKey[]> {
    return readTogether(this.#deps.session, async session => {
      const { read, tables } = abortable(session, late);
      const rows: Array<Selected<ReturnType<typeof jobsAfterLane>>> = [];
      for (let page = 0; page < sample.pages && rows.length === page * sample.jobsPerPage; page++) {
        const after = page === 0 ? beforeAllLanes : toLaneKey(rows.at(-1)!);
        rows.push(...(await read(jobsAfterLane(tables, after, sample.jobsPerPage))));
        await nextTurn();
      }

      return rows
        .filter(row => Number(row.next_run_at) < dueBefore)
        .map(row => {
          const { queue, name, version } = toLaneKey(row);
          const key = isRealKey(row.limit_key) ? row.limit_key : null;
          return { queue, name, version, key, firstDueAt: Number(row.next_run_at) };
        });
    });
  }

  async countOrphans(upTo: number): Promise<number> {
    const { read, tables } = this.#deps.session;
    return (await read(orphanedJobs(tables, upTo))).length;
  }

  async countUpTo(filter: JobFilter, upTo: number): Promise<BoundedCount> {
    const { search } = this.#deps.dialect;
    const { read, tables } = this.#deps.session;
    if (filter.scope !== undefined && filter.batchOf !== undefined) {
      // The size of a batch bounds this count.
      const all = (await read(countJobs(tables, filter, search))).reduce((sum, row) => sum + Number(row.count), 0);
      return Object.freeze({ count: Math.min(all, upTo), isMore: all > upTo });
    }

    const looks = { matching: matching(tables, filter, search), atOnce: search.examinedPerStatement };
    const count = await boundedCount(filter, upTo, (range, left) => {
      return range.hasLanes ? this.#countQueued(filter, left) : countRange(this.#deps.session, range, looks, left);
    });
    return Object.freeze(count);
  }

  async countByState(filter: StateCountFilter): Promise<StateCounts> {
    return readTogether(this.#deps.session, async session => {
      return Object.freeze(await new StateCounter(session, this.#deps.dialect, filter, this.#deps.clock.now()).count());
    });
  }

  async countBefore(
    ...[key, isCounted, upTo]: Parameters<Required<LaneQueries>['countBefore']>
  ): Promise<BoundedCount> {
    return readTogether(this.#deps.session, async session => {
      const { read, tables } = session;
      const now = this.#deps.clock.now();
      const [row] = await read(positionOfJob(tables, ...hashedKey(key)));
      if (row === undefined) {
        return { count: 0, isMore: false };
      }

      const place = {
        priority: Number(row.priority),
        nextRunAt: Number(row.next_run_at),
        createdAt: Number(row.created_at),
      };
      const found = await findLanes(session, this.#deps.dialect);
      const lanes = found.filter(lane => lane.priority >= place.priority && isCounted(lane));

      const statement: LaneCount['statement'] = (some, limit) => countLanesBefore(tables, some, place, now, limit);
      return sumTogether(
        session,
        lanes,
        { statement, entriesAtOnce: this.#deps.dialect.search.countedPerStatement },
        upTo,
      );
    });
  }

  async awaitedParents(key: JobKey): Promise<AwaitedParent[]> {
    const { read, tables } = this.#deps.session;
    const rows = await read(awaitedParents(tables, ...hashedKey(key)));

    return rows.map(({ id, state }) => Object.freeze({ id, state })).sort((a, b) => compareTexts(a.id, b.id));
  }

  async #countQueued({ queues, names }: JobFilter, upTo: number): Promise<BoundedCount> {
    const found = await findLanes(this.#deps.session, this.#deps.dialect);
    const lanes = found.filter(
      ({ queue, name }) => (queues?.includes(queue) ?? true) && (names?.includes(name) ?? true),
    );
    const { count, isMore } = await sumTogether(this.#deps.session, lanes, this.#countAt(this.#deps.clock.now()), upTo);

    return { count, isMore: isMore || found.length === maxLanes };
  }

  #countAt(now: Micros): LaneCount {
    return {
      statement: (lanes, limit) => countLanes(this.#deps.session.tables, lanes, now, limit),
      entriesAtOnce: this.#deps.dialect.search.countedPerStatement,
    };
  }
}

function abortable({ read, tables }: Reads, late: AbortSignal | undefined): Reads {
  return {
    tables,
    read: async statement => {
      late?.throwIfAborted();
      return read(statement);
    },
  };
}

async function wholeBacklog({ read, tables }: Reads, now: Micros): Promise<Backlog[]> {
  return (await read(dueByQueue(tables, now))).map(row => ({
    queue: row.queue,
    due: Number(row.due),
    lag: now - Number(row.first_due_at),
  }));
}

/**
 * The most lanes (queue + name + version + priority) that `findLanes` returns. An application reaches it only if it
 * does something like creating a queue per job.
 */
const maxLanes = 10_000;
/** Lanes per statement. On SQLite a statement blocks the event loop. */
const laneBatchSize = 200;

/** The read-only part of a session. */
type Reads = Pick<Session, 'read' | 'tables'>;

/** All lanes with queued jobs, or the first `maxLanes` of them. */
export async function findLanes({ read, tables }: Reads, dialect: SqlDialect): Promise<LaneKey[]> {
  const found: LaneKey[] = [];

  for (let isMore = true; isMore && found.length < maxLanes;) {
    const page = await read(dialect.nextLanes(tables, found.at(-1) ?? beforeAllLanes, laneBatchSize));
    found.push(...page.map(toLaneKey));
    isMore = page.length === laneBatchSize;
    await nextTurn();
  }

  return found;
}

/** The maximum number of jobs scanned in an index range (`IndexRange`) that also contains non-matching jobs. */
const maxScanned = 10_000;

/**
 * Counts matching jobs up to `upTo`, trying each index that fits the filter until one gives a complete count. Otherwise
 * returns the highest partial count, with `isMore` set.
 */
async function boundedCount(
  filter: JobFilter,
  upTo: number,
  countOn: (range: IndexRange, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let best: BoundedCount = { count: 0, isMore: true };

  for (const ranges of accessPathsFor(filter)) {
    const found = await sumOfRanges(ranges, upTo, countOn);
    if (!found.isMore || found.count === upTo) {
      return found;
    }
    best = found.count > best.count ? found : best;
  }

  return best;
}

/**
 * Counts the matching jobs in one index range.
 *
 * @param matching conditions that each begin with `and`
 * @param atOnce the number of jobs that one statement scans
 */
async function countRange(
  { read, tables }: Session,
  range: IndexRange,
  { matching, atOnce }: { readonly matching: Statement; readonly atOnce: number },
  upTo: number,
): Promise<BoundedCount> {
  const limit = range.isExact ? upTo + 1 : atOnce;
  const conditions = range.isExact ? sql`` : matching;
  let count = 0;

  for (let offset = 0; offset < maxScanned; offset += limit) {
    const [part] = await read(countInRange(tables, range, conditions, { offset, limit }));
    await nextTurn();
    count += Number(part!.matches);
    if (count > upTo) {
      return { count: upTo, isMore: true };
    }
    if (Number(part!.looked_at) < limit) {
      return { count, isMore: false };
    }
  }

  return { count, isMore: true };
}

/** Sums the counts of disjoint index ranges. */
async function sumOfRanges(
  ranges: readonly IndexRange[],
  upTo: number,
  countOn: (range: IndexRange, upTo: number) => Promise<BoundedCount>,
): Promise<BoundedCount> {
  let count = 0;
  let isMore = false;

  for (const range of ranges) {
    const found = await countOn(range, upTo - count);
    count += found.count;
    isMore ||= found.isMore;
    if (isMore && count === upTo) {
      break;
    }
  }

  return { count, isMore };
}

/** SQLite allows 500 terms in a `union`. */
const rangesPerStatement = 200;

/**
 * Counts the jobs in each state. Where no index holds exactly the jobs to count, it reads at most as many rows as a
 * search examines, and reports the matches among them as a lower bound.
 */
class StateCounter {
  readonly #session: Reads;
  readonly #dialect: SqlDialect;
  readonly #filter: StateCountFilter;
  readonly #matching: Statement;
  readonly #now: Micros;

  constructor(session: Reads, dialect: SqlDialect, filter: StateCountFilter, now: Micros) {
    this.#session = session;
    this.#dialect = dialect;
    this.#filter = filter;
    this.#matching = matching(session.tables, filter, dialect.search);
    this.#now = now;
  }

  async count(): Promise<StateCounts> {
    const { scope, subject } = this.#filter;
    if (subject !== undefined) {
      return this.#inRange(ofSubject(this.#filter, subject));
    }
    if (scope === undefined) {
      return { ...(await this.#inStates(jobStates.filter(state => state !== 'queued'))), ...(await this.#inLanes()) };
    }

    const inScope = await this.#inRange(ofScope(this.#filter, scope));
    // In a large scope, the states that have few jobs in all scopes together can still be counted exactly.
    return inScope.queued.isMore
      ? bestOf(inScope, { ...(await this.#inLanes()), ...(await this.#inStates(jobStates)) })
      : inScope;
  }

  async #inRange(range: IndexRange): Promise<StateCounts> {
    const { examined } = this.#dialect.search;
    const groups = await this.#groupsIn([{ ...range, limit: examined + 1 }]);

    return countsOf(groups, sumOfColumn(groups, 'looked_at') > examined);
  }

  async #inStates<S extends JobState>(states: readonly S[]): Promise<Record<S, BoundedCount>> {
    const { read, tables } = this.#session;
    const ranges = states
      .map(state => ofState(this.#filter, state))
      .map(range => ({ ...range, limit: 1 + (range.isExact ? maxCount : this.#dialect.search.examined) }));
    const entries = (await read(countEachRange(tables, ranges, this.#matching))).map(row => {
      const index = Number(row.position);
      return [states[index], boundedCountOf(Number(row.matches), Number(row.looked_at) === ranges[index]!.limit)];
    });
    await nextTurn();

    return Object.fromEntries(entries) as Record<S, BoundedCount>;
  }

  /** `queued` covers all scopes, because the index of the lanes (queue, name, version and priority) has no scope. */
  async #inLanes(): Promise<Pick<StateCounts, 'queued' | 'scheduled' | 'retrying'>> {
    const { queues, names } = this.#filter;
    const { examined, countedPerStatement } = this.#dialect.search;
    const found = await findLanes(this.#session, this.#dialect);
    const asked = found.filter(
      ({ queue, name }) => (queues?.includes(queue) ?? true) && (names?.includes(name) ?? true),
    );
    const statement: LaneCount['statement'] = (some, limit) => countLanes(this.#session.tables, some, this.#now, limit);
    const count = { statement, entriesAtOnce: countedPerStatement };
    const lanes = await countTogether(this.#session, asked, count, { most: maxCount });

    const total = lanes.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0);
    const later = lanes.reduce((sum, { scheduled }) => sum + scheduled, 0);
    const isLaterCut = found.length === maxLanes || lanes.some(lane => lane.hasMoreScheduled);
    const groups = await this.#groupsIn(sharesOf(lanes, examined, this.#now));
    const { scheduled, retrying } = countsOf(groups, isLaterCut || later > examined);

    return { queued: boundedCountOf(total, isLaterCut || lanes.some(lane => lane.hasMoreDue)), scheduled, retrying };
  }

  async #groupsIn(ranges: readonly RangeHead[]): Promise<GroupRow[]> {
    const { read, tables } = this.#session;
    const groups: GroupRow[] = [];
    for (let begun = 0; begun < ranges.length; begun += rangesPerStatement) {
      const some = ranges.slice(begun, begun + rangesPerStatement);
      groups.push(...(await read(countGroups(tables, some, this.#matching, this.#now))));
      await nextTurn();
    }

    return groups;
  }
}

/** Divides `budget` among the lanes' jobs that are due later, so that one long lane doesn't hide the others' retries. */
function sharesOf(lanes: readonly CountedLane[], budget: number, now: Micros): RangeHead[] {
  const shortestFirst = lanes.filter(lane => lane.scheduled > 0).sort((a, b) => a.scheduled - b.scheduled);
  let left = budget;

  return shortestFirst.flatMap((lane, index) => {
    const limit = Math.min(lane.scheduled, Math.ceil(left / (shortestFirst.length - index)));
    left -= limit;
    return limit > 0 ? [{ ...laterInLane(lane, now), limit }] : [];
  });
}

function countsOf(groups: readonly GroupRow[], isCut: boolean): StateCounts {
  const countOf = (rows: readonly GroupRow[]) => boundedCountOf(sumOfColumn(rows, 'matches'), isCut);
  const later = groups.filter(group => group.state === 'queued' && group.is_later);
  const states = jobStates.map(state => [state, countOf(groups.filter(group => group.state === state))]);

  return {
    ...(Object.fromEntries(states) as Record<JobState, BoundedCount>),
    scheduled: countOf(later.filter(group => !group.has_failed)),
    retrying: countOf(later.filter(group => group.has_failed)),
  };
}

function sumOfColumn(groups: readonly GroupRow[], column: 'looked_at' | 'matches'): number {
  return groups.reduce((sum, group) => sum + Number(group[column]), 0);
}

/** For each state the exact count if `others` has one, otherwise the higher lower bound. */
function bestOf(bounds: StateCounts, others: StateCounts): StateCounts {
  const entries = (Object.keys(bounds) as Array<keyof StateCounts>).map(state => {
    const [bound, other] = [bounds[state], others[state]];
    return [state, other.isMore && other.count < bound.count ? bound : other];
  });

  return Object.fromEntries(entries) as StateCounts;
}

/** The budget of index entries to read across all lanes (queue + name + version + priority). */
const maxEntries = 100_000;
/** The most jobs per lane that the first pass counts. Most lanes have fewer, which leaves budget for the others. */
const firstCount = 20;

/** Builds the statement that counts the jobs of each lane up to a limit. */
interface LaneCount {
  readonly statement: (lanes: readonly LaneKey[], limit: number) => Statement<LaneCountRow>;
  /** How many index entries one statement may read. */
  readonly entriesAtOnce: number;
}

/**
 * Counts lanes in two passes: all lanes up to a low limit, then those that exceeded it up to a higher one. If there are
 * only a few lanes, one pass suffices.
 *
 * @param most the maximum count per lane
 * @param enough the total at which the second pass is skipped
 */
async function countTogether(
  session: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  { most, enough = Infinity }: { readonly most: number; readonly enough?: number },
): Promise<CountedLane[]> {
  const firstLimit = lanes.length <= lanesInStatement(count, most) ? most : firstLimitOf(lanes.length, most);
  const counted = await countUpTo(session, lanes, count, firstLimit);
  const nextLimit = nextLimitOf(counted, most);

  return nextLimit > firstLimit && jobCountOf(counted) < enough
    ? [...counted.filter(lane => !isCut(lane)), ...(await countUpTo(session, counted.filter(isCut), count, nextLimit))]
    : counted;
}

/**
 * Sums the jobs of the lanes, up to `upTo`. The budget truncates counts only when their total already exceeds 10,000,
 * the highest `upTo` that callers pass.
 */
async function sumTogether(
  session: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  upTo: number,
): Promise<BoundedCount> {
  const counted = await countTogether(session, lanes, count, { most: upTo, enough: upTo });
  const sum = jobCountOf(counted);

  return { count: Math.min(sum, upTo), isMore: sum > upTo || counted.some(isCut) };
}

/** The first-pass limit per lane. Due and scheduled jobs together use at most half of the budget. */
export function firstLimitOf(lanes: number, most: number): number {
  return Math.max(1, Math.min(firstCount, most, Math.floor(maxEntries / 4 / lanes)));
}

/** The second-pass limit per lane: the unused budget, divided among the counts that hit the first-pass limit. */
export function nextLimitOf(counted: readonly CountedLane[], most: number): number {
  const cut = counted.reduce((sum, lane) => sum + Number(lane.hasMoreDue) + Number(lane.hasMoreScheduled), 0);
  return Math.min(most, Math.floor((maxEntries - jobCountOf(counted)) / cut));
}

async function countUpTo(
  { read }: Reads,
  lanes: readonly LaneKey[],
  count: LaneCount,
  limit: number,
): Promise<CountedLane[]> {
  const atOnce = lanesInStatement(count, limit);
  const counted: CountedLane[] = [];

  for (let begun = 0; begun < lanes.length; begun += atOnce) {
    const rows = await read(count.statement(lanes.slice(begun, begun + atOnce), limit + 1));
    // A lane that was emptied meanwhile has no first job.
    counted.push(...rows.filter(row => row.first_due_at !== null).map(row => toCountedLane(row, limit)));
    await nextTurn();
  }

  return counted;
}

function lanesInStatement({ entriesAtOnce }: LaneCount, limit: number): number {
  return Math.max(1, Math.min(laneBatchSize, Math.floor(entriesAtOnce / 2 / limit)));
}

function jobCountOf(counted: readonly CountedLane[]): number {
  return counted.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0);
}

function isCut({ hasMoreDue, hasMoreScheduled }: CountedLane): boolean {
  return hasMoreDue || hasMoreScheduled;
}

/**
 * A lane (queue + name + version + priority) with its numbers of due and of scheduled (not yet due) jobs. Counting
 * stops at a limit; `hasMoreDue` and `hasMoreScheduled` say whether there are more.
 */
interface CountedLane extends LaneKey, Omit<Lane, 'firstDueAt'> {
  readonly firstDueAt: Micros;
}

/** Converts a row that was counted up to `limit + 1`, which shows whether there are more jobs. */
function toCountedLane(row: LaneCountRow, limit: number): CountedLane {
  const [due, scheduled] = [Number(row.due), Number(row.scheduled)];

  return {
    ...toLaneKey(row),
    due: Math.min(due, limit),
    hasMoreDue: due > limit,
    scheduled: Math.min(scheduled, limit),
    hasMoreScheduled: scheduled > limit,
    firstDueAt: Number(row.first_due_at),
  };
}

function toLaneKey({ queue, name, version, priority }: LaneKeyRow): LaneKey {
  return { queue, name, version, priority: Number(priority) };
}

/** Sums the lanes that differ only in priority, because a lane in the public API is queue + name + version. */
function lanesOf(counted: readonly CountedLane[]): Lane[] {
  return summedBy(counted, ({ queue, name, version }) => JSON.stringify([queue, name, version]))
    .map(({ priority: _, firstDueAt, ...lane }) => Object.freeze({ ...lane, firstDueAt: dateOf(firstDueAt) }))
    .sort(
      (a, b) => compareTexts(a.queue, b.queue) || compareTexts(a.name, b.name) || compareTexts(a.version, b.version),
    );
}

function backlogOf(counted: readonly CountedLane[], now: Micros): Backlog[] {
  const due = counted.filter(lane => lane.due > 0);

  return summedBy(due, ({ queue }) => queue).map(({ queue, due, hasMoreDue, firstDueAt }) => {
    return { queue, due, lag: now - firstDueAt, ...(hasMoreDue && { isMore: true }) };
  });
}

function summedBy(counted: readonly CountedLane[], keyOf: (lane: CountedLane) => string): CountedLane[] {
  const sums = new Map<string, CountedLane>();
  for (const lane of counted) {
    const sum = sums.get(keyOf(lane));
    sums.set(keyOf(lane), sum === undefined ? lane : sumOf(sum, lane));
  }

  return [...sums.values()];
}

function sumOf(a: CountedLane, b: CountedLane): CountedLane {
  return {
    ...a,
    due: a.due + b.due,
    hasMoreDue: a.hasMoreDue || b.hasMoreDue,
    scheduled: a.scheduled + b.scheduled,
    hasMoreScheduled: a.hasMoreScheduled || b.hasMoreScheduled,
    firstDueAt: Math.min(a.firstDueAt, b.firstDueAt),
  };
}
