import type { Clock, Micros } from '../core/basics/clock.ts';
import type { FailureReason } from '../core/job/states.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { noteOfCall } from '../core/stores/audit-note.ts';
import type { AuditAnswer, BulkCall } from '../core/contracts/audit-queries.ts';
import type { PeriodCounts } from '../core/contracts/statistics-queries.ts';
import type { AuditLog } from './tables/audit-log.ts';
import type {
  Backlog,
  ExecutorSnapshot,
  JobCount,
  JobFilter,
  JobQueries,
  ListedJob,
  ListPosition,
  ReasonCount,
  SearchAnswer,
  SearchRequest,
} from '../core/contracts/job-queries.ts';
import type { AttemptSnapshot, JobDetails, JobFamily, JobSnapshot } from '../core/job/snapshot.ts';
import { compareTexts } from '../core/basics/text.ts';
import { groupBy } from './tables/group-by.ts';
import { MemoryLaneQueries } from './memory-lane-queries.ts';
import { isCancelledByParent } from '../core/transitions/operator-actions.ts';
import { matcherOf } from './operations/matcher-of.ts';
import { attemptKeyOf } from './tables/keys.ts';
import type { MemoryDatabase } from './tables/memory-database.ts';
import { dependencyGraphOf } from './operations/dependency-graph-of.ts';
import { runningJobs } from './operations/running-jobs.ts';
import { searchJobs } from './operations/search-jobs.ts';
import { attemptSnapshotOf, detailsOf, snapshotOf } from './tables/snapshots.ts';
import { executorSnapshotOf } from './tables/stored-executor.ts';
import type { StoredJob } from './tables/stored-job.ts';

/** The in-memory queries behind `jobs.admin`: jobs, attempts, counts, executors, audit trail and statistics. */
export class MemoryJobQueries extends MemoryLaneQueries implements JobQueries {
  readonly #database: MemoryDatabase;
  readonly #clock: Clock;

  constructor({ database, clock }: { readonly database: MemoryDatabase; readonly clock: Clock }) {
    super({ database, clock });
    this.#database = database;
    this.#clock = clock;
  }

  async get(key: JobKey): Promise<JobSnapshot | null> {
    const job = this.#database.jobs.get(key);
    return job === undefined ? null : snapshotOf(job);
  }

  async attempts({ scope, id }: JobKey): Promise<AttemptSnapshot[]> {
    const { attempts, jobs } = this.#database;
    const starts = jobs.get({ scope, id })?.attemptCount ?? 0;

    return Array.from({ length: starts }, (_, index) => attempts.get(attemptKeyOf({ scope, id, attempt: index + 1 })))
      .filter(attempt => attempt !== undefined)
      .map(attemptSnapshotOf);
  }

  async list(
    filter: JobFilter,
    { after, limit }: { readonly after: ListPosition | null; readonly limit: number },
  ): Promise<ListedJob[]> {
    return this.#matching(filter)
      .filter(job => after === null || byNewest(job, after) > 0)
      .sort(byNewest)
      .slice(0, limit)
      .map(job => ({ job: snapshotOf(job), position: { createdAt: job.createdAt, scope: job.scope, id: job.id } }));
  }

  async search(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer> {
    return searchJobs(this.#matching(filter), request);
  }

  async find(id: string): Promise<JobSnapshot[]> {
    return this.#matching({ ids: [id] })
      .sort(byNewest)
      .map(snapshotOf);
  }

  async details(key: JobKey): Promise<JobDetails | null> {
    const job = this.#database.jobs.get(key);
    return job === undefined ? null : detailsOf(job);
  }

  async family(key: JobKey, limit: number): Promise<JobFamily> {
    return dependencyGraphOf(this.#database.jobs, key, limit);
  }

  async cancelledChildren(key: JobKey): Promise<number> {
    return this.#database.jobs.childrenOf(key).filter(isCancelledByParent).length;
  }

  async counts(filter: JobFilter): Promise<JobCount[]> {
    const groups = groupBy(this.#matching(filter), ({ queue, name, version, state }) =>
      JSON.stringify([queue, name, version, state]),
    );

    return [...groups]
      .sort(([a], [b]) => compareTexts(a, b))
      .map(([, [first, ...others]]) => {
        const { queue, name, version, state } = first!;
        return Object.freeze({ queue, name, version, state, count: 1 + others.length });
      });
  }

  async countsByReason(filter: JobFilter): Promise<ReasonCount[]> {
    const failed = this.#matching(filter).filter(({ failureReason }) => failureReason !== null);

    return [...groupBy(failed, ({ failureReason }) => failureReason!)]
      .sort(([a], [b]) => compareTexts(a, b))
      .map(([reason, jobs]) => Object.freeze({ reason: reason as FailureReason, count: jobs.length }));
  }

  async backlog(): Promise<Backlog[]> {
    const now = this.#clock.now();
    const due = this.#database.jobs.inState('queued').filter(({ nextRunAt }) => nextRunAt <= now);

    return [...groupBy(due, ({ queue }) => queue)].map(([queue, jobs]) => {
      const firstDueAt = jobs.reduce((first, { nextRunAt }) => Math.min(first, nextRunAt), now);
      return { queue, due: jobs.length, lag: now - firstDueAt };
    });
  }

  async noteCall(call: BulkCall): Promise<string | null> {
    return this.#database.atomically(() => this.#database.audit.note(call, noteOfCall(call), this.#clock.now()));
  }

  async audit(...given: Parameters<AuditLog['read']>): Promise<AuditAnswer> {
    return this.#database.audit.read(...given);
  }

  async pruneAudit(before: Micros, limit: number): Promise<number> {
    return this.#database.atomically(() => this.#database.audit.prune(before, limit));
  }

  async writeStatistics(counts: PeriodCounts): Promise<void> {
    const { since, executorId } = counts;
    // Store a copy, because the executor keeps mutating its counters.
    this.#database.atomically(() => {
      this.#database.statistics.put(`${since} ${executorId}`, structuredClone(counts));
    });
  }

  async statistics(from: Micros, before: Micros): Promise<PeriodCounts[]> {
    return this.#database.statistics.all().filter(({ since }) => since >= from && since < before);
  }

  async pruneStatistics(before: Micros): Promise<void> {
    const { statistics } = this.#database;
    this.#database.atomically(() => {
      const old = statistics.all().filter(({ since }) => since < before);
      old.forEach(({ since, executorId }) => statistics.delete(`${since} ${executorId}`));
    });
  }

  async executors({ onlyActive }: { readonly onlyActive: boolean }): Promise<ExecutorSnapshot[]> {
    return this.#database.executors
      .all()
      .filter(({ state }) => !onlyActive || state === 'active')
      .sort((a, b) => b.startedAt - a.startedAt || compareTexts(a.id, b.id))
      .map(executor => executorSnapshotOf(executor, runningJobs(this.#database, { executorId: executor.id }).length));
  }

  #matching(filter: JobFilter): StoredJob[] {
    return this.#database.jobs.all().filter(matcherOf(this.#database, filter));
  }
}

function byNewest(a: ListPosition, b: ListPosition): number {
  return b.createdAt - a.createdAt || compareTexts(b.scope, a.scope) || compareTexts(b.id, a.id);
}
