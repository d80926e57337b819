import type { CreationClock } from '../../core/basics/clock.ts';
import { limitKeysOf } from '../../core/job/limit-key.ts';
import { failureJobLookup } from '../../core/stores/executor-metadata.ts';
import { failureOf, failureSubmission } from '../../core/transitions/failure-jobs.ts';
import type { Transition } from '../../core/transitions/transition.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { newJob, type StoredJob } from '../tables/stored-job.ts';

/**
 * Inserts the failure job (`onFailure`) of a running job if the transition makes it `failed` or `interrupted`. Call it
 * in the `atomically()` that applies the transition.
 *
 * @returns the transition
 */
export function withFailureJob<Result>(
  database: MemoryDatabase,
  job: StoredJob,
  transition: Transition<Result>,
  clock: CreationClock,
): Transition<Result> {
  const failure = failureOf(job, transition);
  const options = failure && failureJobLookup([database.executors.get(job.executorId!)?.metadata])(job);

  if (failure && options) {
    const times = { now: clock.now(), createdAt: clock.next() };
    database.jobs.insert({
      ...newJob(failureSubmission(options, job.scope, times.createdAt), times, null),
      payload: job.payloadOverride ?? job.payload,
      metadata: job.metadata,
      trace: job.trace,
      ...limitKeysOf({ limitKey: job.failureLimitKey }),
      failure,
    });
  }
  return transition;
}
