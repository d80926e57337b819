import { dateOf, type Clock, type Micros } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { refuseUnset } from '../core/basics/refuse-unset.ts';
import { auditActions, type AuditEntry, type AuditFilter } from '../core/contracts/audit-queries.ts';
import {
  maxCount,
  type BoundedCount,
  type ExecutorSnapshot,
  type JobFilter,
  type Lane,
  type StateCounts,
} from '../core/contracts/job-queries.ts';
import type { RequestRecords } from '../core/internal-api/request-records.ts';
import type { Statistics } from '../core/contracts/statistics-queries.ts';
import type { Store } from '../core/contracts/store.ts';
import { activeExecutors } from '../core/internal-api/keys.ts';
import { asOption, checkedInstant, checkedInteger, checkedScope } from '../core/job/option-checks.ts';
import type { JobDetails, JobSnapshot } from '../core/job/snapshot.ts';
import { unknownWork, type UnknownJobs } from '../core/monitoring/unserved-jobs.ts';
import { cancelAll, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import { findJobs, listPage, summed, type JobCounts, type JobPage, type PageOptions } from './jobs/job-lists.ts';
import { checkedFilter } from './jobs/job-filter.ts';
import { backlogBeyondKeys } from './limits/key-facts.ts';
import { checkedList, type MessagePageOptions } from './message-lists.ts';
import { overviewOf, type Overview, type OverviewOptions } from './monitoring/overview.ts';
import { lagOf, type QueueLag } from './monitoring/queue-lag.ts';
import { statisticsOf, type StatisticsOptions } from './monitoring/statistics.ts';
import { recurringPage, type RecurringPage, type RecurringPageOptions } from './recurring.ts';
import type { WithStores } from './with-stores.ts';

/** Queries and actions for operators, across all scopes. For a single tenant use `jobs.scope(s)`. */
export interface Admin {
  /**
   * Returns the problems that need attention: those that the CLI's `status` and the dashboard show, and from which
   * `health()` derives its status. Unlike `health()`, it throws when the database fails.
   */
  overview(options?: OverviewOptions): Promise<Overview>;
  /** Lists matching jobs in pages, newest first by default. */
  list(filter?: JobFilter, page?: PageOptions): Promise<JobPage>;
  /** @internal Reads up to 100 jobs with their payloads in one statement. */
  detailsOfAll(keys: readonly JobKey[], maxBytes?: number): Promise<JobDetails[]>;
  /** @internal Lets the dashboard apply each submitted form once. */
  readonly requests: RequestRecords;
  /** Returns the jobs with this id in any scope, newest first. */
  find(id: string): Promise<JobSnapshot[]>;
  /** Counts matching jobs by state, queue and definition. */
  counts(filter?: JobFilter): Promise<JobCounts>;
  /**
   * Counts matching jobs up to a limit: `{ count: 10000, isMore: true }`. The scan is bounded, so `isMore` can also be
   * true below the limit, when few of very many jobs match. If `isMore` is false, the count is exact.
   *
   * @param options.upTo 1 to 10,000, which is the default
   */
  count(filter?: JobFilter, options?: { readonly upTo?: number }): Promise<BoundedCount>;
  /**
   * Counts the jobs in each state, and the scheduled and retrying ones among the queued jobs. Each count is bounded like
   * that of `count()`, so the cost doesn't grow with the number of jobs.
   */
  countByState(filter?: Pick<JobFilter, 'scope' | 'queues' | 'names' | 'subject'>): Promise<StateCounts>;
  /**
   * Counts queued jobs by queue and definition. Its cost doesn't grow with the number of jobs: a lane (one queue and
   * definition) with thousands of jobs is counted only in part, which `hasMoreDue` and `hasMoreScheduled` report. It
   * returns at most 10,000 lanes; each priority of a definition counts as one.
   *
   * @internal
   */
  lanes(): Promise<Lane[]>;
  /** Returns the queues with due jobs, longest lag first. A queue with thousands of jobs is counted only in part. */
  lag(): Promise<QueueLag[]>;
  /** Lists the recurring jobs of all scopes, in pages. To change them, use `scope(s).recurring`. */
  recurring(page?: RecurringPageOptions): Promise<RecurringPage>;
  /**
   * Returns the audit trail: every call with an `actor` that changed something. A bulk call has one entry with its
   * filter, and one for each job.
   */
  audit(filter?: AuditFilter, page?: MessagePageOptions): Promise<AuditPage>;
  /**
   * Returns attempt counts and durations: in total, by queue and definition, and by five-minute period. Executors store
   * their statistics once a minute and keep them for a week.
   */
  statistics(options?: StatisticsOptions): Promise<Statistics>;
  /**
   * Lists the active executors.
   * @param options.all also list stopped executors, and lapsed ones (declared dead after their lease expired).
   * @default false
   */
  executors(options?: { readonly all?: boolean }): Promise<ExecutorSnapshot[]>;
  /** Counts the queued jobs and the schedules that no active executor handles, and that would therefore wait forever. */
  unknown(): Promise<UnknownJobs[]>;
  /**
   * Cancels matching jobs, each as `cancel()` does. It skips dead letters unless the filter has
   * `subject`, `ids` or their `states`, and `onCancel` jobs unless it has `names` or `ids`.
   */
  cancelAll(filter: JobFilter, options: BulkOptions & { readonly reason?: string }): Promise<BulkAnswer>;
}

export function adminOf(withStores: WithStores, clock: Clock): Admin {
  return Object.freeze({
    overview: (options: OverviewOptions = {}) => {
      return withStores('admin.overview()', stores => overviewOf(stores, options, clock));
    },
    list: (filter: JobFilter = {}, page: PageOptions = {}) => {
      return withStores('admin.list()', async ({ jobs }) => listPage(jobs, checkedFilter(filter), page));
    },
    detailsOfAll: (keys: readonly JobKey[], maxBytes?: number) => {
      return withStores('admin.list()', ({ jobs }) => jobs.detailsOfAll(keys, maxBytes));
    },
    requests: {
      addRequest: (key: string, record: string, expiresAt: Micros) => {
        return withStores('dashboard', ({ idempotency }) => idempotency!.addRequest(key, record, expiresAt));
      },
      setRequest: (key: string, record: string | null) => {
        return withStores('dashboard', ({ idempotency }) => idempotency!.setRequest(key, record));
      },
      getRequest: (key: string) => withStores('dashboard', ({ idempotency }) => idempotency!.getRequest(key)),
    },
    find: (id: string) => withStores('admin.find()', async ({ jobs }) => findJobs(jobs, id)),
    counts: (filter: JobFilter = {}) => {
      return withStores('admin.counts()', async ({ jobs }) => summed(await jobs.counts(checkedFilter(filter))));
    },
    count: (filter: JobFilter = {}, options: { readonly upTo?: number } = {}) => {
      return withStores('admin.count()', async ({ jobs }) => {
        const { upTo = maxCount } = checkKnown(options, ['upTo']);
        return jobs.countUpTo(checkedFilter(filter), checkedInteger('upTo', upTo, 1, maxCount));
      });
    },
    countByState: (filter: JobFilter = {}) => {
      return withStores('admin.countByState()', async ({ jobs }) => {
        return jobs.countByState(checkedFilter(filter, ['scope', 'queues', 'names', 'subject']));
      });
    },
    lanes: () => withStores('admin.lanes()', async ({ jobs }) => [...(await jobs.lanes()).lanes]),
    lag: () => {
      return withStores('admin.lag()', async stores => {
        return lagOf(await backlogBeyondKeys(stores, clock), await stores.queues.queueSettings());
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
    unknown: (read?: { readonly [activeExecutors]?: ExecutorSnapshot[] }) => {
      return withStores('admin.unknown()', ({ jobs, recurring }) =>
        unknownWork(jobs, recurring, read?.[activeExecutors]),
      );
    },
    cancelAll: (filter: JobFilter, options: BulkOptions & { readonly reason?: string }) => {
      return withStores('admin.cancelAll()', async stores => {
        refuseUnset(checkedFilter(filter));
        return cancelAll(stores, filter, options);
      });
    },
  });
}

/** One page of the audit trail. */
export interface AuditPage {
  /** Newest first. */
  readonly entries: readonly AuditEntry[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
  /**
   * The time of the last entry scanned, if the scan stopped after thousands of entries without filling the page;
   * otherwise null. Continue with `next`.
   */
  readonly searchedTo: Date | null;
}

const defaultLimit = 50;
const maxLimit = 200;
const knownFields: ReadonlyArray<keyof AuditFilter> = [
  'actors', 'actions', 'scope', 'targets', 'callId', 'from', 'before',
]; // prettier-ignore

/** Reads one page of the audit trail, with the cursor of the next. */
async function auditPage(store: Store, filter: AuditFilter, options: MessagePageOptions): Promise<AuditPage> {
  const { cursor, limit = defaultLimit } = checkKnown(options, ['cursor', 'limit']);
  checkedInteger('limit', limit, 1, maxLimit);
  const after = cursor === undefined ? null : checkedEntryId('cursor', cursor);
  const { entries, next, searchedTo } = await store.audit(checkedAuditFilter(filter), { after, limit });

  return Object.freeze({
    entries: Object.freeze([...entries]),
    next,
    searchedTo: searchedTo === null ? null : dateOf(searchedTo),
  });
}

function checkedAuditFilter(filter: AuditFilter): AuditFilter {
  const { actors, actions, scope, targets, callId, from, before } = refuseUnset(checkKnown(filter, knownFields), [
    'scope',
  ]);
  checkedList('actors', actors);
  checkedList('actions', actions, auditActions);
  checkedList('targets', targets);
  if (scope !== undefined) {
    asOption('scope', scope, checkedScope);
  }
  if (callId !== undefined) {
    checkedEntryId('callId', callId);
  }
  Object.entries({ from, before }).forEach(([field, at]) => at !== undefined && checkedInstant(field, at));

  return filter;
}

/** @throws InvalidOptionError */
function checkedEntryId(option: string, id: string): string {
  if (typeof id !== 'string' || !/^[0-9a-f-]{36}$/.test(id)) {
    throw new InvalidOptionError(option, 'be the id of an audit entry, or the `next` of a previous page', id);
  }

  return id;
}
