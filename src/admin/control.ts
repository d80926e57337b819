import { cancelAll, purgeFinished, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import { familyOf, listPage, summed, type JobCounts, type JobPage, type PageOptions } from './jobs/job-lists.ts';
import { checkedFilter, filterFieldsInScope } from './jobs/job-filter.ts';
import type { Clock } from '../core/basics/clock.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { refuseUnset } from '../core/basics/refuse-unset.ts';
import { asOption, checkedId } from '../core/job/option-checks.ts';
import { recurringControlOf, type RecurringControl, type RecurringWrites } from './recurring.ts';
import { deadLettersOf, type DeadLetters, type ScopedDeadLetterFilter } from './dead-letters.ts';
import type { Duration } from '../core/basics/duration.ts';
import type { JobFilter } from '../core/contracts/job-queries.ts';
import { jobControlOf, type JobControl, type SingleJobs } from './jobs/job-control.ts';
import {
  checkedResultDefinition,
  isDefinition,
  type AnyResultDefinition,
  type JobResult,
} from '../core/job/definition.ts';
import type { JobFamily, JobSnapshot } from '../core/job/snapshot.ts';
import { waitForEnd, waitForResult } from './jobs/wait.ts';
import { watchJob } from './jobs/watch.ts';
import type { JobPoll } from './jobs/job-poll.ts';
import { whyWaiting, type WhyWaiting } from './monitoring/why-waiting.ts';
import type { RunAgainResult } from '../core/contracts/copies.ts';
import { emitStaged } from '../core/events/event-stream.ts';
import { checkedCopyRequest, type RunAgainOptions } from './jobs/run-again.ts';
import type { ControlStores, WithStores } from './with-stores.ts';
import { workflowControlOf, type WorkflowControl } from './workflows.ts';

/** The methods for single jobs of a scope. `jobs` itself has them for the scope `''`. */
export interface JobsById extends WorkflowControl, SingleJobs {
  /**
   * Explains why a job isn't running: a `reason`, its details, and a `text` with the fix. It also works for jobs that
   * aren't waiting or don't exist.
   */
  whyWaiting(id: string): Promise<WhyWaiting>;

  /**
   * Enqueues a copy of a finished job, with a new id and due now. The job's effects repeat, including all its steps.
   * The original is unchanged. For a job that didn't succeed, `retry` or `resurrect` is usually right.
   *
   * The copy has the original's stored options, but `keep: 'nothing'` becomes `'job'`, and `retry.lifetime` begins anew.
   * A definition's lifetime is stored only as a deadline, so the copy gets the time from the original's first due time
   * to that deadline: more or less if the deadline has moved, and no limit after `resurrect`.
   *
   * There is no bulk form, and `jobs.in(em)` doesn't have this call. In your own transaction, `stage()` a new job.
   *
   * @throws InvalidOptionError for an invalid option, or if `copyId` belongs to a job that isn't a copy of this one
   * @throws PayloadInvalidError if a manual edit made the job's row unreadable
   */
  runAgain(id: string, options?: RunAgainOptions): Promise<RunAgainResult>;

  /**
   * Returns the job's dependency graph: its direct and indirect parents and children. Empty if there is no such job.
   *
   * @param options.limit the maximum number of jobs, nearest first: 1 to 1,000
   * @default 200
   */
  family(id: string, options?: { readonly limit?: number }): Promise<JobFamily>;

  /**
   * Waits until the job has finished, and returns its result. It polls, at intervals that grow from 20 to 500 ms.
   *
   * @throws NoResultError if the job didn't succeed, doesn't exist, has another definition or has no stored result
   * @throws WaitTimeoutError if the job hasn't finished within `timeout`
   */
  wait<D extends AnyResultDefinition>(
    definition: D,
    id: string,
    options: { readonly timeout: Duration },
  ): Promise<JobResult<D>>;
  /**
   * Waits until the job has finished. It polls, at intervals that grow from 20 to 500 ms.
   *
   * @throws WaitTimeoutError if the job hasn't finished within `timeout`
   */
  wait(id: string, options: { readonly timeout: Duration }): Promise<JobSnapshot>;

  /**
   * Yields the job's snapshot, then each change that it sees, and ends after a finished state. The job may run in any
   * process. It polls every 500 ms, together with the other watched jobs, so it can miss states in between.
   *
   * A watch has one reader, so call `watch()` for each client. It doesn't report the job's steps or its batches'
   * members.
   *
   * It also ends if the job is missing or deleted, `signal` is aborted, or the ORM closes. So check the last `state`: an
   * end alone doesn't mean success. The first read throws as `get()` does; later ones are retried for `connectionTimeout`.
   *
   * @throws InvalidOptionError
   */
  watch(
    id: string,
    options?: { readonly signal?: AbortSignal | undefined },
  ): AsyncGenerator<JobSnapshot, void, undefined>;
}

/**
 * Reads and controls the jobs of one scope, and can't reach any other. Each call uses its own transaction, and throws
 * `AmbientTransactionError` inside one of yours.
 */
export interface Control extends JobControl, JobsById {
  /** Lists jobs of this scope, newest first. */
  list(filter?: Omit<JobFilter, 'scope'>, page?: PageOptions): Promise<JobPage>;

  /** Counts the jobs of this scope. */
  counts(filter?: Omit<JobFilter, 'scope'>): Promise<JobCounts>;

  /**
   * Cancels matching jobs of this scope, each as `cancel()` does. It skips dead letters unless the filter has
   * `subject`, `ids` or their `states`, and `onCancel` jobs unless it has `names` or `ids`.
   */
  cancelAll(filter: Omit<JobFilter, 'scope'>, options: BulkOptions & { readonly reason?: string }): Promise<BulkAnswer>;

  /**
   * Deletes matching finished jobs of this scope, in any final state, with their attempts and errors, for example to
   * erase personal data. Submitting the same job id again then creates a new job. It skips unfinished jobs, parents
   * that an `awaiting` job still waits for, and jobs that are being changed concurrently, so `affected` can be less
   * than `matched`.
   */
  purge(filter: Omit<JobFilter, 'scope'>, options: BulkOptions): Promise<BulkAnswer>;

  /** Recurring jobs of this scope. */
  readonly recurring: RecurringControl;

  /** The permanently failed jobs of this scope. */
  readonly deadLetters: DeadLetters<ScopedDeadLetterFilter>;
}

/** The jobs of one scope, controlled in separate transactions or in yours. */
export interface ScopedJobs<Em> extends Control {
  /**
   * Reads and controls jobs in the open transaction of `em`, so a rollback undoes the changes. Executors are notified
   * after the commit. Until then the changed jobs are locked, so write your own rows first and commit soon.
   *
   * @param em as for `jobs.stage()`
   * @throws TransactionRequiredError, EntityManagerMismatchError when one of the methods is called, before any SQL
   */
  in(em: Em): TransactionControl;
}

/** Reads and controls the jobs of one scope in the application's open transaction. */
export interface TransactionControl extends JobControl {
  /** Creates, updates and removes recurring jobs together with your own rows. */
  readonly recurring: RecurringWrites;
}

export function controlOf(
  scope: string,
  withStores: WithStores,
  clock: Clock,
  poll: JobPoll,
  ofSingleJobs: WithStores<Pick<ControlStores, 'jobs' | 'recurring' | 'events' | 'logger'>> = withStores,
): Control {
  const control = jobControlOf(scope, ofSingleJobs);
  const inScope = (filter: Omit<JobFilter, 'scope'>) => {
    return { ...checkedFilter(filter, filterFieldsInScope), scope: control.scope };
  };

  return Object.freeze({
    ...control,
    ...workflowControlOf(jobControlOf(scope, withStores), withStores),
    recurring: recurringControlOf(control.scope, ofSingleJobs, clock),
    list: (filter: Omit<JobFilter, 'scope'> = {}, page: PageOptions = {}) => {
      return withStores('list()', async ({ jobs }) => listPage(jobs, inScope(filter), page));
    },
    family: (id: string, options: { readonly limit?: number } = {}) => {
      return withStores('family()', async ({ jobs }) => {
        return familyOf(jobs, { scope: control.scope, id: asOption('id', id, checkedId) }, options);
      });
    },
    counts: (filter: Omit<JobFilter, 'scope'> = {}) => {
      return withStores('counts()', async ({ jobs }) => summed(await jobs.counts(inScope(filter))));
    },
    whyWaiting: (id: string) => {
      return withStores('whyWaiting()', async stores => {
        return whyWaiting(stores, { scope: control.scope, id: asOption('id', id, checkedId) }, clock);
      });
    },
    runAgain: (id: string, options: RunAgainOptions = {}) => {
      return withStores('runAgain()', async ({ jobs, events }) => {
        const key = { scope: control.scope, id: asOption('id', id, checkedId) };
        return jobs.runAgain(key, checkedCopyRequest(options, clock.now()), copy => emitStaged(events, [copy]));
      });
    },
    cancelAll: (filter: Omit<JobFilter, 'scope'>, options: BulkOptions & { readonly reason?: string }) => {
      return withStores('cancelAll()', async stores => {
        const scoped = inScope(refuseUnset(filter));
        return cancelAll(stores, scoped, options);
      });
    },
    purge: (filter: Omit<JobFilter, 'scope'>, options: BulkOptions) => {
      return withStores('purge()', async stores => {
        const { scope } = control;
        const scoped = inScope(refuseUnset(filter));
        return purgeFinished(stores, scoped, options, done => ({ event: 'jobs_purged', scope, ...done }));
      });
    },
    wait: ((first: unknown, ...rest: readonly unknown[]) => {
      return withStores('wait()', async ({ jobs }) => {
        const definition = isDefinition(first) ? checkedResultDefinition(first) : null;
        const [id, options] = (definition === null ? [first, ...rest] : rest) as [string, { timeout: Duration }];
        const key = { scope: control.scope, id: asOption('id', id, checkedId) };
        const { timeout } = checkKnown(options, ['timeout']);
        return definition === null
          ? waitForEnd(jobs, poll, key, timeout)
          : waitForResult(jobs, poll, definition, key, timeout);
      });
    }) as JobsById['wait'],
    watch: (id: string, options = {}) => {
      const key = { scope: control.scope, id: asOption('id', id, checkedId) };
      return watchJob(poll, () => withStores('watch()', ({ jobs }) => jobs.get(key)), options);
    },
    deadLetters: deadLettersOf(withStores, control.scope),
  });
}
