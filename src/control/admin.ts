import { auditPage, type AuditPage } from './audit-page.ts';
import type { BulkAnswer, BulkOptions } from './bulk.ts';
import { cancelAll } from './cancel-all.ts';
import { summed, type JobCounts } from './job-counts.ts';
import { findJobs } from './find-jobs.ts';
import { checkedFilter, readableBy } from './job-filter.ts';
import { listPage, type JobPage, type PageOptions } from './job-page.ts';
import type { Clock } from '../core/basics/clock.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import type { AuditFilter } from '../core/contracts/audit-queries.ts';
import type { ExecutorSnapshot, JobFilter } from '../core/contracts/job-queries.ts';
import type { BoundedCount, Lane } from '../core/contracts/lane-queries.ts';
import type { MessagePageOptions } from './message-pages.ts';
import { overviewOf, type Overview, type OverviewOptions } from './overview.ts';
import { recurringPage, type RecurringPage, type RecurringPageOptions } from './recurring-page.ts';
import { lagOf, type QueueLag } from './queue-lag.ts';
import type { Statistics } from '../core/contracts/statistics-queries.ts';
import { unservedJobs, type UnknownJobs } from '../core/contracts/unserved-jobs.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import { statisticsOf, type StatisticsOptions } from './statistics.ts';
import { warnOfUndefined } from './undefined-filter.ts';
import type { WithStores } from './with-stores.ts';

/** Reads and actions for operators. Reaches all scopes; for a single tenant use `jobs.scope(s)`. */
export interface Admin {
  /**
   * What needs attention, as data: the problems that the CLI's `status` and the dashboard show, and from which `health()` takes its
   * status. Unlike `health()`, it throws when the database fails.
   */
  overview(options?: OverviewOptions): Promise<Overview>;
  list(filter?: JobFilter, page?: PageOptions): Promise<JobPage>;
  /** The jobs with this id, in whatever scopes they are, the newest first. */
  find(id: string): Promise<JobSnapshot[]>;
  counts(filter?: JobFilter): Promise<JobCounts>;
  /**
   * Counts matching jobs up to a number, 10,000 at most: `{ count: 10000, isMore: true }`. It never looks at all jobs, so `isMore` may
   * also be true below that number, where few of very many jobs match. If it is false, the count is exact.
   *
   * @param options.upTo 1 to 10,000, which is the default
   */
  count(filter?: JobFilter, options?: { readonly upTo?: number }): Promise<BoundedCount>;
  /**
   * What is queued, by queue and definition. The call takes as long with ten jobs as with ten million: of a lane with thousands of
   * jobs only a part is counted, and it says so. It lists at most 10,000 lanes; each priority of a definition counts as one.
   */
  lanes(): Promise<Lane[]>;
  /** Queues with due jobs, the latest one first. Doesn't count all jobs of a queue that has thousands. */
  lag(): Promise<QueueLag[]>;
  /** The recurring jobs of all scopes, in pages. `scope(s).recurring` changes those of a scope. */
  recurring(page?: RecurringPageOptions): Promise<RecurringPage>;
  /**
   * What operators have done: each call with an `actor` that changed something. Of a bulk call there is one entry with its filter,
   * and one for each job.
   *
   * @throws SchemaMissingError if the table is missing, as before a migration
   */
  audit(filter?: AuditFilter, page?: MessagePageOptions): Promise<AuditPage>;
  /**
   * How many attempts there were, and how long they took: in all, by queue and definition, and for every five minutes. Executors
   * store their numbers once a minute, and keep them for a week.
   */
  statistics(options?: StatisticsOptions): Promise<Statistics>;
  /** @param options.all also stopped executors and those that were declared dead. @default false */
  executors(options?: { readonly all?: boolean }): Promise<ExecutorSnapshot[]>;
  /** Queued jobs that no active executor serves, and that would wait forever. */
  unknown(): Promise<UnknownJobs[]>;
  /** Cancels matching jobs that haven't finished and aren't cancelled yet. */
  cancelAll(filter: JobFilter, options: BulkOptions & { readonly reason?: string }): Promise<BulkAnswer>;
}

const maxCount = 10_000;

export function adminOf(withStores: WithStores, clock: Clock): Admin {
  return Object.freeze({
    overview: (options: OverviewOptions = {}) => {
      return withStores('admin.overview()', stores => overviewOf(stores, options, clock));
    },
    list: (filter: JobFilter = {}, page: PageOptions = {}) => {
      return withStores('admin.list()', async ({ jobs }) => listPage(jobs, checkedFilter(filter), page));
    },
    find: (id: string) => withStores('admin.find()', async ({ jobs }) => findJobs(jobs, id)),
    counts: (filter: JobFilter = {}) => {
      return withStores('admin.counts()', async ({ jobs }) =>
        summed(await jobs.counts(readableBy(jobs, checkedFilter(filter)))),
      );
    },
    count: (filter: JobFilter = {}, options: { readonly upTo?: number } = {}) => {
      return withStores('admin.count()', async ({ jobs }) => {
        const { upTo = maxCount } = checkKnown(options, ['upTo']);
        return jobs.countUpTo(checkedFilter(filter), checkedInteger('upTo', upTo, 1, maxCount));
      });
    },
    lanes: () => withStores('admin.lanes()', async ({ jobs }) => [...(await jobs.lanes()).lanes]),
    lag: () => {
      return withStores('admin.lag()', async ({ jobs, queues }) => {
        return lagOf(await jobs.backlog(), await queues.queueSettings());
      });
    },
    recurring: (page: RecurringPageOptions = {}) => {
      return withStores('admin.recurring()', async ({ recurring }) => recurringPage(recurring, page, clock.now()));
    },
    audit: (filter: AuditFilter = {}, page: MessagePageOptions = {}) => {
      return withStores('admin.audit()', async ({ jobs }) => auditPage(jobs, filter, page));
    },
    statistics: (options: StatisticsOptions = {}) => {
      return withStores('admin.statistics()', async ({ jobs }) => statisticsOf(jobs, options, clock));
    },
    executors: (options: { readonly all?: boolean } = {}) => {
      return withStores('admin.executors()', async ({ jobs }) => {
        const { all = false } = checkKnown(options, ['all']);
        return jobs.executors({ onlyActive: !all });
      });
    },
    unknown: () => {
      return withStores('admin.unknown()', ({ jobs }) => unservedJobs(jobs));
    },
    cancelAll: (filter: JobFilter, options: BulkOptions & { readonly reason?: string }) => {
      return withStores('admin.cancelAll()', async stores => {
        warnOfUndefined(stores.logger, 'admin.cancelAll()', checkedFilter(filter));
        return cancelAll(stores, filter, options);
      });
    },
  });
}
