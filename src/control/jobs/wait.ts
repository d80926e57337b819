import { setTimeout as delay } from 'node:timers/promises';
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
const longestPauseMs = 500;

/**
 * Polls until a job has finished. For scripts and tests, not for requests.
 * @throws WaitTimeoutError
 */
export async function waitForEnd(jobs: Store, key: JobKey, timeout: Duration): Promise<JobSnapshot> {
  const pause = pauses(key, timeout);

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
    seen = job;
    await pause(job?.state ?? null);
  }
}

/**
 * Polls until a job has finished, and returns its result.
 * @throws NoResultError, WaitTimeoutError
 */
export async function waitForResult(
  jobs: Store,
  definition: AnyResultDefinition,
  key: JobKey,
  timeout: Duration,
): Promise<unknown> {
  const pause = pauses(key, timeout);

  for (;;) {
    const [job] = await jobs.results(key.scope, [key.id]);
    if (job === undefined || !isOfDefinition(job, definition) || isFinished(job.state)) {
      return parsedResult(definition, key, job);
    }
    await pause(job.state);
  }
}

/** Returns a function that waits longer with each call, and throws `WaitTimeoutError` once `timeout` has passed. */
function pauses(key: JobKey, timeout: Duration): (state: JobState | null) => Promise<void> {
  const signal = AbortSignal.timeout(Math.min(Math.ceil(durationMs(timeout, 'timeout')), longestTimerMs));
  const backoff = new Backoff(firstPauseMs, longestPauseMs);

  return async state => {
    if (signal.aborted) {
      throw new WaitTimeoutError(key, state);
    }

    await delay(backoff.next(), undefined, { signal }).catch(() => {});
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
