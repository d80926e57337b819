import { slicesOf } from '../../../core/basics/slices.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { ExecutorRegistration } from '../../../core/contracts/job-store.ts';
import type { FailureJobOptions, JobFailure } from '../../../core/job/failure-job.ts';
import { lanesToPollFor } from '../../../core/stores/due-lanes.ts';
import { failureJobLookup, type FailureJobLookup } from '../../../core/stores/executor-metadata.ts';
import { creationTimeOf, orderedKeysOf } from '../../../core/stores/key-order.ts';
import { dueHint } from '../../../core/stores/notification-channel.ts';
import { failureOf, failureSubmission } from '../../../core/transitions/failure-jobs.ts';
import type { JobRecord, Transition } from '../../../core/transitions/transition.ts';
import { readExecutorMetadata } from '../../sql/executors.ts';
import type { JobKeyRow } from '../../sql/dialect.ts';
import { newJobRow } from '../../sql/job-row.ts';
import { insertFailureJobs } from '../../sql/jobs.ts';
import { readExecutors } from '../../sql/search/queries.ts';
import type { Run } from '../../sql/statement.ts';
import type { StoreDeps } from '../store-deps.ts';
import { newestOfKeys } from '../submits/newest-of-keys.ts';

type FailureJobDeps = Pick<StoreDeps, 'session' | 'dialect' | 'clock' | 'creationClock' | 'hints'>;

/** A job as `applyTransitions` reads it. */
type OriginalRow = JobKeyRow &
  Pick<JobRecord, 'scope' | 'name' | 'version'> & {
    readonly executor_id: string | null;
    readonly failure_limit_key: string | null;
  };

/** A failure job to insert if the transition of `original` is written. */
export interface FailureJob {
  readonly original: OriginalRow;
  readonly options: FailureJobOptions;
  readonly failure: JobFailure;
}

/** SQLite allows 500 branches in a union. */
const jobsPerStatement = 100;

/**
 * Inserts the failure jobs (`onFailure`) of jobs that become `failed` or `interrupted`. They are declared in the row of
 * the executor that ran the job, so a process without the definition can recover it.
 */
export class FailureJobs {
  readonly #deps: FailureJobDeps;
  /** The executors that registered through this store. Their settlements don't need to read their rows. */
  readonly #registered = new Map<string, FailureJobLookup>();

  constructor(deps: FailureJobDeps) {
    this.#deps = deps;
  }

  remember({ id, metadata }: ExecutorRegistration): void {
    this.#registered.set(id, failureJobLookup([JSON.stringify(metadata)]));
  }

  forget(executorId: string): void {
    this.#registered.delete(executorId);
  }

  /** @returns the failure jobs that these transitions need, by the original's row */
  async plan(
    run: Run,
    transitions: ReadonlyArray<Transition<unknown> & { readonly row: JobKeyRow }>,
  ): Promise<Map<JobKeyRow, FailureJob>> {
    const lookups = new Map<string | null, FailureJobLookup>();
    const planned = new Map<JobKeyRow, FailureJob>();

    for (const transition of transitions) {
      const original = transition.row as OriginalRow;
      const failure = failureOf(original, transition);
      if (failure !== null) {
        const lookup = lookups.get(original.executor_id) ?? (await this.#lookupOf(run, original.executor_id));
        lookups.set(original.executor_id, lookup);
        const options = lookup(original);
        if (options) planned.set(original, { original, options, failure });
      }
    }

    return planned;
  }

  /** A job that has no executor, or whose executor's row was deleted, follows the active executors. */
  async #lookupOf(run: Run, executorId: string | null): Promise<FailureJobLookup> {
    const { tables } = this.#deps.session;
    const registered = executorId === null ? undefined : this.#registered.get(executorId);
    if (registered !== undefined) {
      return registered;
    }

    const owner = executorId === null ? [] : await run(readExecutorMetadata(tables, executorId));
    const executors = owner.length > 0 ? owner : await run(readExecutors(tables, true));
    return failureJobLookup(executors.map(({ metadata }) => metadata));
  }

  /** Call it in the transaction that has changed the originals. */
  async insert(run: Run, jobs: readonly FailureJob[]): Promise<void> {
    const {
      session: { tables },
      dialect,
      clock,
      creationClock,
    } = this.#deps;

    for (const slice of slicesOf(jobs, jobsPerStatement)) {
      const times = slice.map(() => creationClock.next());
      const submissions = slice.map(({ original: { scope, failure_limit_key: failureLimitKey }, options }, index) => {
        return failureSubmission(options, { scope, failureLimitKey }, times[index]!);
      });
      const keys = orderedKeysOf(submissions);
      const newest = keys.length === 0 ? new Map<string, Micros>() : await newestOfKeys({ dialect, tables, run }, keys);

      const rows = slice.map(({ original, failure }, index) => {
        const createdAt = creationTimeOf(submissions[index]!, times[index]!, newest);
        const row = newJobRow(submissions[index]!, { now: clock.now(), createdAt }, null);
        return { row, original, failure: JSON.stringify(failure) };
      });
      await run(insertFailureJobs(tables, rows));
    }
  }

  /** Call it after the commit. */
  notify(jobs: readonly FailureJob[]): void {
    if (jobs.length > 0) {
      this.#deps.hints.send(dueHint(lanesToPollFor(jobs.map(({ options }) => options))));
    }
  }
}
