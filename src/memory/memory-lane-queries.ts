import { dateOf, type Clock } from '../core/basics/clock.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { compareTexts } from '../core/basics/text.ts';
import {
  boundedCountOf,
  type AwaitedParent,
  type BoundedCount,
  type JobFilter,
  type Lane,
  type LaneList,
  type LaneQueries,
  type StateCountFilter,
  type StateCounts,
} from '../core/contracts/job-queries.ts';
import { jobStates, type JobState } from '../core/job/states.ts';
import { byClaimOrder } from './operations/claim-due-jobs.ts';
import { isActive } from './operations/executors.ts';
import { matcherOf } from './operations/matcher-of.ts';
import { groupBy } from './tables/group-by.ts';
import type { MemoryDatabase } from './tables/memory-database.ts';

/**
 * The in-memory queries about queued jobs. The counts per lane (here: queue, name and version) are exact, because all
 * jobs are scanned.
 */
export class MemoryLaneQueries implements LaneQueries {
  readonly #database: MemoryDatabase;
  readonly #clock: Clock;

  constructor({ database, clock }: { readonly database: MemoryDatabase; readonly clock: Clock }) {
    this.#database = database;
    this.#clock = clock;
  }

  async lanes(): Promise<LaneList> {
    const now = this.#clock.now();
    const queued = this.#database.jobs.inState('queued');
    const groups = groupBy(queued, ({ queue, name, version }) => JSON.stringify([queue, name, version]));

    const lanes = [...groups.values()].map((jobs): Lane => {
      const { queue, name, version } = jobs[0]!;
      const due = jobs.filter(({ nextRunAt }) => nextRunAt <= now).length;
      const firstDueAt = dateOf(jobs.reduce((first, { nextRunAt }) => Math.min(first, nextRunAt), Infinity));
      const counts = { due, hasMoreDue: false, scheduled: jobs.length - due, hasMoreScheduled: false };

      return Object.freeze({ queue, name, version, ...counts, firstDueAt });
    });

    return Object.freeze({ lanes: Object.freeze(lanes.sort(byName)), isMore: false });
  }

  async countOrphans(upTo: number): Promise<number> {
    const running = this.#database.jobs.inState('running');
    return Math.min(running.filter(({ executorId }) => !isActive(this.#database, executorId!)).length, upTo);
  }

  async countUpTo(filter: JobFilter, upTo: number): Promise<BoundedCount> {
    const count = this.#database.jobs.all().filter(matcherOf(this.#database, filter)).length;
    return Object.freeze({ count: Math.min(count, upTo), isMore: count > upTo });
  }

  /** @internal */
  async countByState(filter: StateCountFilter): Promise<StateCounts> {
    const now = this.#clock.now();
    const jobs = this.#database.jobs.all().filter(matcherOf(this.#database, filter));
    const later = jobs.filter(job => job.state === 'queued' && job.nextRunAt > now);
    const states = jobStates.map(state => [state, boundedCountOf(jobs.filter(job => job.state === state).length)]);

    return Object.freeze({
      ...(Object.fromEntries(states) as Record<JobState, BoundedCount>),
      scheduled: boundedCountOf(later.filter(job => job.failureCount === 0).length),
      retrying: boundedCountOf(later.filter(job => job.failureCount > 0).length),
    });
  }

  async countBefore(
    ...[key, isCounted, upTo]: Parameters<Required<LaneQueries>['countBefore']>
  ): Promise<BoundedCount> {
    const job = this.#database.jobs.get(key);
    if (job?.state !== 'queued') {
      return { count: 0, isMore: false };
    }
    const now = this.#clock.now();
    const before = this.#database.jobs
      .inState('queued')
      .filter(other => other.nextRunAt <= now && isCounted(other) && byClaimOrder(other, job) < 0).length;

    return { count: Math.min(before, upTo), isMore: before > upTo };
  }

  async awaitedParents({ scope, id }: JobKey): Promise<AwaitedParent[]> {
    const parents = this.#database.jobs.get({ scope, id })?.after ?? [];

    return [...parents]
      .sort(compareTexts)
      .map(parent => ({ id: parent, state: this.#database.jobs.get({ scope, id: parent })?.state ?? null }))
      .filter(({ state }) => state !== 'succeeded');
  }
}

function byName(a: Lane, b: Lane): number {
  return compareTexts(a.queue, b.queue) || compareTexts(a.name, b.name) || compareTexts(a.version, b.version);
}
