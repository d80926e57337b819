import { dateOf } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import {
  jobOrders,
  searchConditions,
  type JobCount,
  type JobFilter,
  type JobOrder,
} from '../../core/contracts/job-queries.ts';
import type { JobLister, Store } from '../../core/contracts/store.ts';
import { asOption, checkedId, checkedInteger } from '../../core/job/option-checks.ts';
import type { JobDetails, JobFamily, JobSnapshot } from '../../core/job/snapshot.ts';
import { finishedStates, jobStates, type JobState } from '../../core/job/states.ts';
import { cursorOf, positionOf, searchCursorOf, searchPositionOf } from '../cursor.ts';

/** Pagination and order of a job list. */
export interface PageOptions {
  /** The `next` of the previous page, with the same filter and order. */
  readonly cursor?: string;
  /** The page size, 1 to 200. @default 50 */
  readonly limit?: number;
  /**
   * `created`: newest first. `oldest`: the reverse. `ended`: finished jobs, most recently finished first. `due`: queued
   * jobs, earliest due time first.
   *
   * @default 'created'
   */
  readonly order?: JobOrder;
  /**
   * Roughly how many jobs to scan, 1 to 1,000,000, when no index covers the filter. The page contains the matches among
   * them, possibly none; `searchedTo` and `next` say where to continue. Filters by state, scope or time alone rarely
   * need it.
   *
   * @default all; with an `order`, or one of `text`, `metadata`, `ids` and `idPrefix`: 10,000, or 2,000 on SQLite
   */
  readonly examine?: number;
}

/** One page of jobs. */
export interface JobPage {
  /** In the requested order; newest first by default. */
  readonly jobs: readonly JobSnapshot[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
  /**
   * Set if the scan reached the `examine` limit before the page was full: the creation, finish or due time of the last
   * job scanned. Continue with `next`. Null if the scan wasn't cut short.
   */
  readonly searchedTo: Date | null;
}

const defaultLimit = 50;
const maxLimit = 200;
const maxExamined = 1_000_000;
const knownPageOptions: ReadonlyArray<keyof PageOptions> = ['cursor', 'limit', 'order', 'examine'];

/** Reads one page of jobs, with the cursor of the next. */
export async function listPage(store: JobLister, filter: JobFilter, options: PageOptions): Promise<JobPage> {
  const { limit = defaultLimit, order, examine } = checkKnown(options, knownPageOptions);
  checkedInteger('limit', limit, 1, maxLimit);
  const isSearch = [order, examine, ...searchConditions.map(field => filter[field])].some(given => given !== undefined);

  return isSearch ? searchPage(store, filter, { ...options, limit }) : plainPage(store, filter, { ...options, limit });
}

async function plainPage(
  store: JobLister,
  filter: JobFilter,
  { cursor, limit }: PageOptions & { limit: number },
): Promise<JobPage> {
  const after = cursor === undefined ? null : positionOf(cursor);
  const listed = await store.list(filter, { after, limit: limit + 1 });
  const page = listed.slice(0, limit);

  return Object.freeze({
    jobs: Object.freeze(page.map(({ job }) => job)),
    next: listed.length > limit ? cursorOf(page.at(-1)!.position) : null,
    searchedTo: null,
  });
}

async function searchPage(
  store: JobLister,
  filter: JobFilter,
  { cursor, limit, order = 'created', examine }: PageOptions & { limit: number },
): Promise<JobPage> {
  if (!jobOrders.includes(order)) {
    throw new InvalidOptionError('order', `be one of ${jobOrders.join(', ')}`, order);
  }
  if (examine !== undefined) {
    checkedInteger('examine', examine, 1, maxExamined);
  }
  const ordered = inOrder(filter, order);
  const after = cursor === undefined ? null : searchPositionOf(cursor, order, filter);
  const { jobs, next, searchedTo } = await store.search(ordered, { order, after, limit, examine: examine ?? null });

  return Object.freeze({
    jobs: Object.freeze([...jobs]),
    next: next === null ? null : searchCursorOf(next, order, filter),
    searchedTo: searchedTo === null ? null : dateOf(searchedTo),
  });
}

/** Restricts the filter to the states for which the order is defined. Asking for another state is an error. */
function inOrder(filter: JobFilter, order: JobOrder): JobFilter {
  const states: readonly JobState[] | null = {
    created: null,
    oldest: null,
    ended: finishedStates,
    due: ['queued'] as const,
  }[order];
  if (states === null) {
    return filter;
  }
  const other = filter.states?.find(state => !states.includes(state));
  if (other !== undefined) {
    throw new InvalidOptionError('order', `be 'created' for jobs that are ${other}`, order);
  }

  return { states, ...filter };
}

export interface GetOptions {
  readonly payload?: boolean;
}

const defaultFamily = 200;
const maxFamily = 1000;

export async function getJob(store: Store, key: JobKey, options: GetOptions): Promise<JobSnapshot | JobDetails | null> {
  return wantsPayload(options) ? store.details(key) : store.get(key);
}

/** @throws InvalidOptionError */
export function wantsPayload(options: GetOptions): boolean {
  const { payload = false } = checkKnown(options, ['payload']);
  if (typeof payload !== 'boolean') {
    throw new InvalidOptionError('payload', 'be true or false', payload);
  }

  return payload;
}

export async function findJobs(store: Store, id: string): Promise<JobSnapshot[]> {
  return store.find(asOption('id', id, checkedId));
}

export async function familyOf(store: Store, key: JobKey, options: { readonly limit?: number }): Promise<JobFamily> {
  const { limit = defaultFamily } = checkKnown(options, ['limit']);
  checkedInteger('limit', limit, 1, maxFamily);

  return store.family(key, limit);
}

/** Job counts. `byState` includes every state, even with a count of 0. */
export interface JobCounts {
  readonly total: number;
  readonly byState: Readonly<Record<JobState, number>>;
  /** One entry for each queue, definition and state that has jobs. */
  readonly details: readonly JobCount[];
}

export function summed(details: readonly JobCount[]): JobCounts {
  const byState = Object.fromEntries(
    jobStates.map(state => [state, sum(details.filter(detail => detail.state === state))]),
  ) as Record<JobState, number>;

  return Object.freeze({ total: sum(details), byState: Object.freeze(byState), details: Object.freeze([...details]) });
}

function sum(counts: readonly JobCount[]): number {
  return counts.reduce((total, { count }) => total + count, 0);
}
