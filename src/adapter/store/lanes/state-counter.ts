import type { Micros } from '../../../core/basics/time.ts';
import type { BoundedCount } from '../../../core/contracts/queries/lane-queries.ts';
import {
  boundedCountOf,
  maxCount,
  type StateCountFilter,
  type StateCounts,
} from '../../../core/contracts/queries/state-counts.ts';
import { jobStates, type JobState } from '../../../core/job/states.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { countLanes } from '../../sql/claims/counts.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { countEachRange, countGroups, laterInLane, type RangeHead } from '../../sql/search/queries.ts';
import { ofScope, ofState } from '../../sql/search/ranges.ts';
import { matching } from '../../sql/search/filters.ts';
import type { Row, Statement } from '../../sql/statement.ts';
import { countTogether, type LaneCount } from './count-together.ts';
import type { CountedLane } from './counted-lane.ts';
import { findLanes, maxLanes, type Reads } from './find-lanes.ts';

/** SQLite allows 500 terms in a `union`. */
const rangesPerStatement = 200;

/**
 * Counts the jobs in each state. Where no index holds exactly the jobs to count, it reads at most as many rows as a
 * search examines, and reports the matches among them as a lower bound.
 */
export class StateCounter {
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
    const { scope } = this.#filter;
    if (scope === undefined) {
      return { ...(await this.#inStates(jobStates.filter(state => state !== 'queued'))), ...(await this.#inLanes()) };
    }

    const inScope = await this.#inScope(scope);
    // In a large scope, the states that have few jobs in all scopes together can still be counted exactly.
    return inScope.queued.isMore
      ? bestOf(inScope, { ...(await this.#inLanes()), ...(await this.#inStates(jobStates)) })
      : inScope;
  }

  async #inScope(scope: string): Promise<StateCounts> {
    const { examined } = this.#dialect.search;
    const groups = await this.#groupsIn([{ ...ofScope(this.#filter, scope), limit: examined + 1 }]);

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

  async #groupsIn(ranges: readonly RangeHead[]): Promise<Row[]> {
    const { read, tables } = this.#session;
    const groups: Row[] = [];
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

function countsOf(groups: readonly Row[], isCut: boolean): StateCounts {
  const countOf = (rows: readonly Row[]) => boundedCountOf(sumOfColumn(rows, 'matches'), isCut);
  const later = groups.filter(group => group.state === 'queued' && group.is_later);
  const states = jobStates.map(state => [state, countOf(groups.filter(group => group.state === state))]);

  return {
    ...(Object.fromEntries(states) as Record<JobState, BoundedCount>),
    scheduled: countOf(later.filter(group => !group.has_failed)),
    retrying: countOf(later.filter(group => group.has_failed)),
  };
}

function sumOfColumn(groups: readonly Row[], column: 'looked_at' | 'matches'): number {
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
