import type { CreationClock } from '../../core/basics/clock.ts';
import { failureJobLookup } from '../../core/stores/executor-metadata.ts';
import { creationTimeOf } from '../../core/stores/insert-rules.ts';
import { failureOf, failureSubmission } from '../../core/transitions/executor-transitions.ts';
import type { Transition } from '../../core/transitions/transition.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { newJob, type StoredJob } from '../tables/stored-job.ts';
import { newestOfKeys } from './insert-or-get.ts';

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
    const proposed = clock.next();
    const submission = failureSubmission(options, job, proposed);
    const createdAt = creationTimeOf(submission, proposed, newestOfKeys(database, [submission]));
    database.jobs.insert({
      ...newJob(submission, { now: clock.now(), createdAt }, null),
      payload: job.payloadOverride ?? job.payload,
      metadata: job.metadata,
      trace: job.trace,
      failure,
    });
  }
  return transition;
}
