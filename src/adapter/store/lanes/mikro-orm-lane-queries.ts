import type { Clock } from '../../../core/basics/clock.ts';
import type { JobKey } from '../../../core/basics/job-key.ts';
import { compareTexts } from '../../../core/basics/text.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import type { Backlog } from '../../../core/contracts/queries/job-queries.ts';
import type {
  AwaitedParent,
  BoundedCount,
  LaneList,
  LaneQueries,
} from '../../../core/contracts/queries/lane-queries.ts';
import type { StateCountFilter, StateCounts } from '../../../core/contracts/queries/state-counts.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { matching } from '../../sql/search/filters.ts';
import { hashedKey } from '../../sql/job-row.ts';
import { readTogether, type Session } from '../../sql/session.ts';
import { countLanes, countLanesBefore, positionOfJob } from '../../sql/claims/counts.ts';
import { countJobs, dueByQueue } from '../../sql/search/queries.ts';
import { awaitedParents } from '../../sql/dependencies.ts';
import { orphanedJobs } from '../../sql/attempts.ts';
import { boundedCount, countRange } from '../search/bounded-count.ts';
import type { StoreDeps } from '../store-deps.ts';
import { countTogether, sumTogether, type LaneCount } from './count-together.ts';
import { backlogOf, lanesOf } from './counted-lane.ts';
import { findLanes, maxLanes, type Reads } from './find-lanes.ts';
import { StateCounter } from './state-counter.ts';

/** The maximum number of jobs counted per lane (queue + name + version + priority). */
const most = 10_000;

/**
 * Queries queued jobs with a skip scan of the index from which executors claim them. The cost grows with the number of
 * lanes, not of jobs.
 */
export class MikroOrmLaneQueries implements LaneQueries {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #clock: Clock;

  constructor({ session, dialect, clock }: Pick<StoreDeps, 'session' | 'clock' | 'dialect'>) {
    this.#session = session;
    this.#dialect = dialect;
    this.#clock = clock;
  }

  async lanes(...[isAsked = () => true, late]: Parameters<Required<LaneQueries>['lanes']>): Promise<LaneList> {
    return readTogether(this.#session, async session => {
      const reads = abortable(session, late);
      const found = await findLanes(reads, this.#dialect);
      const count = this.#countAt(this.#clock.now());
      const lanes = lanesOf(await countTogether(reads, found.filter(isAsked), count, { most }));

      return Object.freeze({ lanes: Object.freeze(lanes), isMore: found.length === maxLanes });
    });
  }

  async backlog(late?: AbortSignal): Promise<Backlog[]> {
    return readTogether(this.#session, async session => {
      const reads = abortable(session, late);
      const found = await findLanes(reads, this.#dialect);
      const now = this.#clock.now();

      return found.length === maxLanes
        ? wholeBacklog(reads, now)
        : backlogOf(await countTogether(reads, found, this.#countAt(now), { most }), now);
    });
  }

  async countOrphans(upTo: number): Promise<number> {
    const { read, tables } = this.#session;
    return (await read(orphanedJobs(tables, upTo))).length;
  }

  async countUpTo(filter: JobFilter, upTo: number): Promise<BoundedCount> {
    const { search } = this.#dialect;
    const { read, tables } = this.#session;
    if (filter.scope !== undefined && filter.batchOf !== undefined) {
      // The size of a batch bounds this count.
      const all = (await read(countJobs(tables, filter, search))).reduce((sum, row) => sum + Number(row.count), 0);
      return Object.freeze({ count: Math.min(all, upTo), isMore: all > upTo });
    }

    const looks = { matching: matching(tables, filter, search), atOnce: search.examinedPerStatement };
    const count = await boundedCount(filter, upTo, (range, left) => {
      return range.hasLanes ? this.#countQueued(filter, left) : countRange(this.#session, range, looks, left);
    });
    return Object.freeze(count);
  }

  async countByState(filter: StateCountFilter): Promise<StateCounts> {
    return readTogether(this.#session, async session => {
      return Object.freeze(await new StateCounter(session, this.#dialect, filter, this.#clock.now()).count());
    });
  }

  async countBefore(
    ...[key, isCounted, upTo]: Parameters<Required<LaneQueries>['countBefore']>
  ): Promise<BoundedCount> {
    return readTogether(this.#session, async session => {
      const { read, tables } = session;
      const now = this.#clock.now();
      const [row] = await read(positionOfJob(tables, ...hashedKey(key)));
      if (row === undefined) {
        return { count: 0, isMore: false };
      }

      const place = {
        priority: Number(row.priority),
        nextRunAt: Number(row.next_run_at),
        createdAt: Number(row.created_at),
      };
      const found = await findLanes(session, this.#dialect);
      const lanes = found.filter(lane => lane.priority >= place.priority && isCounted(lane));

      const statement: LaneCount['statement'] = (some, limit) => countLanesBefore(tables, some, place, now, limit);
      return sumTogether(session, lanes, { statement, entriesAtOnce: this.#dialect.search.countedPerStatement }, upTo);
    });
  }

  async awaitedParents(key: JobKey): Promise<AwaitedParent[]> {
    const { read, tables } = this.#session;
    const rows = await read(awaitedParents(tables, ...hashedKey(key)));

    return rows
      .map(({ id, state }) => Object.freeze({ id, state }) as AwaitedParent)
      .sort((a, b) => compareTexts(a.id, b.id));
  }

  async #countQueued({ queues, names }: JobFilter, upTo: number): Promise<BoundedCount> {
    const found = await findLanes(this.#session, this.#dialect);
    const lanes = found.filter(
      ({ queue, name }) => (queues?.includes(queue) ?? true) && (names?.includes(name) ?? true),
    );
    const { count, isMore } = await sumTogether(this.#session, lanes, this.#countAt(this.#clock.now()), upTo);

    return { count, isMore: isMore || found.length === maxLanes };
  }

  #countAt(now: Micros): LaneCount {
    return {
      statement: (lanes, limit) => countLanes(this.#session.tables, lanes, now, limit),
      entriesAtOnce: this.#dialect.search.countedPerStatement,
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
    queue: row.queue as string,
    due: Number(row.due),
    lag: now - Number(row.first_due_at),
  }));
}
