import { listAdvice } from '../core/input/list-advice.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { refuseUnset } from '../core/basics/refuse-unset.ts';
import { maxCount, type JobFilter } from '../core/contracts/job-queries.ts';
import type { JobLister } from '../core/contracts/store.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import type { FailureReason } from '../core/job/states.ts';
import { deadStates, groupsOf, jobsOfGroup, type DeadLetterGroups, type DeadState } from './dead-letter-groups.ts';
import {
  bulk,
  bulkActor,
  knownBulkOptions,
  purgeFinished,
  requeueMany,
  type BulkAnswer,
  type BulkOptions,
} from './jobs/bulk.ts';
import { FamilyRequeue } from './jobs/family-requeue.ts';
import type { ChildrenOption } from './jobs/job-control.ts';
import { checkedFilter, filterFieldsInScope, isListOf } from './jobs/job-filter.ts';
import { listPage, type JobPage, type PageOptions } from './jobs/job-lists.ts';
import { isWithChildren } from './jobs/requeue.ts';
import type { ControlStores, WithStores } from './with-stores.ts';

/**
 * Selects dead letters of a scope, as `JobFilter` selects jobs. `states` accepts `failed`, `interrupted` and
 * `cancelled`, and defaults to `failed`.
 */
export interface ScopedDeadLetterFilter extends Omit<JobFilter, 'scope'> {
  /**
   * The `id` of a group from `groups()`: selects its jobs, except those that finished later. Can't be combined with
   * `states`, `names`, `reasons` or `finishedBefore`, which the group determines.
   */
  readonly group?: string;
  /**
   * Includes interrupted jobs, whose last attempt may have done some or all of its work. Can't be combined with
   * `states`.
   * @default false
   */
  readonly includeInterrupted?: boolean;
  /** Includes cancelled jobs. Can't be combined with `states`. @default false */
  readonly includeCancelled?: boolean;
}

/** Selects dead letters in one scope or in all. */
export interface DeadLetterFilter extends ScopedDeadLetterFilter {
  /** Omit it to select all scopes. */
  readonly scope?: string;
}

/**
 * Permanently failed jobs and, if the filter includes them, interrupted and cancelled ones. This is a view of the jobs,
 * not a separate dead-letter queue.
 *
 * Retries select the oldest matching jobs, and `purge` the newest, until they have changed `limit` of them. Jobs that
 * can't be changed are skipped. With `preview` they only count.
 */
export interface DeadLetters<Filter extends ScopedDeadLetterFilter = DeadLetterFilter> {
  /** Lists dead letters in pages, newest first. */
  list(filter?: Filter, page?: PageOptions): Promise<JobPage>;
  /** Counts dead letters by failure reason. */
  count(filter?: Omit<Filter, 'group'>): Promise<Readonly<Partial<Record<FailureReason, number>>>>;
  /**
   * Groups the most recent dead letters by definition, failure reason, and error, including its innermost cause,
   * without numbers and ids. To act on a whole group, pass its `id` as `group` to another method.
   *
   * @param filter.newest how many of the most recently finished jobs to examine: 1 to 100,000.
   * @default 10_000
   */
  groups(filter?: Filter & { readonly newest?: number }): Promise<DeadLetterGroups>;
  /**
   * Requeues dead letters with their remaining attempts; jobs with none left are skipped. Jobs that were cancelled
   * because of them are requeued too, and aren't counted. The older matches of their limit keys go first, even beyond
   * `limit`. A workflow that has had its `onCancel` job is skipped, and so is a job whose `dedupe` key another holds.
   */
  retry(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
  /** Like `retry`, with a fresh set of attempts. To repair a payload, use `scope(s).resurrect(id, { repaired })`. */
  resurrect(filter: Filter, options: BulkOptions & ChildrenOption): Promise<BulkAnswer>;
  /**
   * Permanently deletes dead letters and their attempts. Submitting the same job id again then creates a new job.
   * Parents of awaiting jobs aren't deleted.
   */
  purge(filter: Filter, options: BulkOptions): Promise<BulkAnswer>;
}

/** @param scope restricts the calls to one scope; omit it for all scopes */
export function deadLettersOf(withStores: WithStores, scope?: string): DeadLetters {
  const on = <T>(
    operation: keyof DeadLetters,
    filter: DeadLetterFilter,
    work: (found: JobFilter, stores: CallContext) => Promise<T>,
  ) => {
    return withStores(`deadLetters.${operation}()`, async ({ jobs, events }) => {
      const found = filterOf(filter, scope);
      if (mutatingCalls.includes(operation)) {
        refuseUnset(filter);
      }
      if (filter.group === undefined) {
        return work(found, { jobs, events, lister: jobs, auditFilter: () => found });
      }

      const group = jobsOfGroup(filter.group);
      const auditFilter = () => ({ ...found, error: group.errorKind() });
      return work(found, { jobs, events, lister: group.in(jobs), auditFilter });
    });
  };

  // Executors start a requeued job as soon as its batch commits, so the older jobs of its key must be requeued first.
  const requeue = (operation: 'retry' | 'resurrect', budget: 'rest' | 'fresh'): DeadLetters['retry'] => {
    return (filter, options) =>
      on(operation, filter, async (found, { jobs, events, lister, auditFilter }) => {
        const { children, ...how } = checkKnown(options, knownRequeueOptions);
        const getActor = bulkActor(jobs, operation, auditFilter, options);
        const changeableAmong = (page: JobSnapshot[]) => (budget === 'rest' ? page.filter(hasAttemptsLeft) : page);
        const rules = { isOldestFirst: true, changeableAmong };

        return isWithChildren(children)
          ? new FamilyRequeue({ jobs, events, lister, budget, getActor }).run(found, how, rules)
          : bulk(lister, found, how, requeueMany(jobs, events, budget, getActor), rules);
      });
  };

  return Object.freeze({
    list: (filter: DeadLetterFilter = {}, page: PageOptions = {}) => {
      return on('list', filter, (found, { lister }) => listPage(lister, found, page));
    },
    count: (filter: DeadLetterFilter = {}) => {
      return on('count', filter, async (found, { jobs }) => {
        if (filter.group !== undefined) {
          throw new InvalidOptionError('group', 'be omitted: use the `count` that `groups()` returns', filter.group);
        }
        const counts = await jobs.countsByReason(found);
        return Object.freeze(Object.fromEntries(counts.map(({ reason, count }) => [reason, count])));
      });
    },
    groups: ({ newest = maxCount, ...filter }: DeadLetterFilter & { readonly newest?: number } = {}) => {
      return on('groups', filter, async (found, { lister }) => {
        return groupsOf(lister, found, checkedInteger('newest', newest, 1, maxNewest));
      });
    },
    retry: requeue('retry', 'rest'),
    resurrect: requeue('resurrect', 'fresh'),
    purge: (filter: DeadLetterFilter, options: BulkOptions) => {
      return on('purge', filter, (found, stores) => {
        return purgeFinished(stores, found, options, done => ({ event: 'dead_letters_purged', ...done }));
      });
    },
  });
}

/** What each method of `DeadLetters` needs to read, change and audit the jobs that its filter selects. */
interface CallContext extends Pick<ControlStores, 'jobs' | 'events'> {
  /** The store's list and search queries. If the filter has a `group`, they return only the jobs of that group. */
  readonly lister: JobLister;
  /** Returns the filter to record in the audit trail, once `lister` has found a job. */
  readonly auditFilter: () => object;
}

const mutatingCalls: ReadonlyArray<keyof DeadLetters> = ['retry', 'resurrect', 'purge'];
const maxNewest = 100_000;
const knownRequeueOptions = [...knownBulkOptions, 'children'] as const;

function hasAttemptsLeft({ attemptCount, attemptLimit }: JobSnapshot): boolean {
  return attemptCount < attemptLimit;
}

const ownFields = ['includeInterrupted', 'includeCancelled', 'group'] as const satisfies ReadonlyArray<
  keyof DeadLetterFilter
>;

/** @throws InvalidOptionError for an unknown field, so that a typo can't widen the change */
function filterOf(filter: DeadLetterFilter, scope: string | undefined): JobFilter {
  checkKnown(filter, [...(scope === undefined ? ['scope'] : []), ...filterFieldsInScope, ...ownFields]);
  const { group, includeInterrupted: _, includeCancelled: __, ...others } = filter;

  return checkedFilter({
    ...others,
    ...(group === undefined ? { states: statesOf(filter) } : filterOfGroup(group, filter)),
    ...(scope !== undefined && { scope }),
  });
}

/** @throws InvalidOptionError if the filter sets a field that the group determines */
function filterOfGroup(group: string, filter: DeadLetterFilter): JobFilter {
  for (const field of groupFields) {
    if (filter[field] !== undefined) {
      throw new InvalidOptionError(field, 'be omitted when `group` is set', filter[field]);
    }
  }

  return jobsOfGroup(group).filter;
}

const groupFields = [
  'states', 'names', 'reasons', 'finishedBefore', 'includeInterrupted', 'includeCancelled',
] as const; // prettier-ignore

function statesOf({ states, ...included }: ScopedDeadLetterFilter): readonly DeadState[] {
  const { includeInterrupted = false, includeCancelled = false } = included;
  for (const [option, value] of Object.entries({ includeInterrupted, includeCancelled })) {
    if (typeof value !== 'boolean' || (value && states !== undefined)) {
      throw new InvalidOptionError(
        option,
        states === undefined ? 'be true or false' : 'be omitted when `states` is set',
        value,
      );
    }
  }
  if (states !== undefined) {
    return checkedListOf('states', deadStates, states);
  }

  return [
    'failed',
    ...(includeInterrupted ? (['interrupted'] as const) : []),
    ...(includeCancelled ? (['cancelled'] as const) : []),
  ];
}

/** @throws InvalidOptionError */
function checkedListOf<T extends string>(option: string, known: readonly T[], values: unknown): readonly T[] {
  if (!isListOf(known, values)) {
    const advice = listAdvice(values, value => isListOf(known, [value]));
    throw new InvalidOptionError(option, `be an array of ${known.join(', ')}`, values, { advice });
  }

  return values;
}
