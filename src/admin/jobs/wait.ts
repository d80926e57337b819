import { durationMs, longestTimerMs, type Duration } from '../../core/basics/duration.ts';
import { describeKey, JobsError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { AnyResultDefinition } from '../../core/job/definition.ts';
import { isMergeable } from '../../core/job/dedupe.ts';
import type { Keep } from '../../core/job/option-checks.ts';
import { isOfDefinition, parsedResult } from '../../core/job/result.ts';
import { Backoff } from '../../core/loops/waiting.ts';
import { pollIntervalMs, type JobPoll } from './job-poll.ts';
import { snapshotOf } from './typed-job.ts';

/** The job didn't finish within the `timeout` of `wait()`. */
export class WaitTimeoutError extends JobsError {
  readonly code = 'WAIT_TIMEOUT';
  readonly key: JobKey;
  /** The job's last state; null if there was no such job. */
  readonly state: JobState | null;

  constructor(key: JobKey, state: JobState | null) {
    super(
      `Timed out waiting for job ${describeKey(key)}: it ${state === null ? 'does not exist' : `is still ${state}`}.`,
    );
    this.key = key;
    this.state = state;
  }
}

const firstPauseMs = 20;

/**
 * Polls until a job has finished.
 * @throws WaitTimeoutError
 */
export async function waitForEnd(jobs: Store, poll: JobPoll, key: JobKey, timeout: Duration): Promise<JobSnapshot> {
  const pause = pauses(poll, key, timeout);

  let seen: JobSnapshot | null = null;
  let keep: Keep | undefined;
  for (;;) {
    let job: JobSnapshot | null;
    if (seen === null) {
      // Only `details()` returns the job's `keep` option. Call it instead of `get()`, not after it: the job may be
      // deleted between two reads.
      const details = await jobs.details(key);
      job = details && snapshotOf(details);
      keep = details?.keep;
    } else {
      job = await jobs.get(key);
    }

    if (job !== null && isFinished(job.state)) {
      return job;
    }
    if (job === null && seen !== null && keep === 'nothing' && canSucceedOnFirstAttempt(seen) && !mayBeMerged(seen)) {
      return Object.freeze({ ...seen, state: 'succeeded' });
    }
    seen = await pause(job?.state ?? null, job);
  }
}

/**
 * Polls until a job has finished, and returns its result.
 * @throws NoResultError, WaitTimeoutError
 */
export async function waitForResult(
  jobs: Store,
  poll: JobPoll,
  definition: AnyResultDefinition,
  key: JobKey,
  timeout: Duration,
): Promise<unknown> {
  const pause = pauses(poll, key, timeout);

  let seen: JobSnapshot | null = null;
  for (;;) {
    const [job] = await jobs.results(key.scope, [key.id]);
    if (job === undefined || !isOfDefinition(job, definition) || isFinished(job.state)) {
      return parsedResult(definition, key, job);
    }
    seen = await pause(job.state, seen ?? (await jobs.get(key)));
  }
}

/**
 * Returns a function that waits while the shared poll shows the job as unfinished, and returns the last such snapshot.
 * Only the caller's own read then decides on a result or an error. It throws `WaitTimeoutError` once `timeout` has passed.
 */
function pauses(poll: JobPoll, key: JobKey, timeout: Duration) {
  const timedOut = AbortSignal.timeout(Math.min(Math.ceil(durationMs(timeout, 'timeout')), longestTimerMs));
  const backoff = new Backoff(firstPauseMs, pollIntervalMs);

  return async (state: JobState | null, seen: JobSnapshot | null): Promise<JobSnapshot | null> => {
    if (timedOut.aborted) {
      throw new WaitTimeoutError(key, state);
    }

    for (;;) {
      // The poll has logged its error.
      const job = await poll.next(seen, backoff.next(), timedOut).catch(() => undefined);
      if (job === undefined || isFinished(job.state)) {
        return seen;
      }
      seen = job;
    }
  };
}

/** Only a successful first attempt deletes a job with `keep: 'nothing'`. Any other job that is gone was purged. */
function canSucceedOnFirstAttempt({ state, attemptCount, cancelRequestedAt }: JobSnapshot): boolean {
  return cancelRequestedAt === null && attemptCount === (state === 'running' ? 1 : 0);
}

/** A merge deletes a job that hasn't started, although its work is still to be done. */
function mayBeMerged(job: JobSnapshot): boolean {
  return isMergeable(job) && job.state !== 'running';
}
