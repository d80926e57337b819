import { setTimeout as delay } from 'node:timers/promises';
import { durationMs, longestTimerMs, type Duration } from '../../core/basics/duration.ts';
import { describeKey, JobsError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import type { Store } from '../../core/contracts/store.ts';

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
  const signal = AbortSignal.timeout(Math.min(Math.ceil(durationMs(timeout, 'timeout')), longestTimerMs));

  let seen: JobSnapshot | null = null;
  let isLeaving = false;
  for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(pauseMs * 2, longestPauseMs)) {
    const job = await jobs.get(key);
    if (job !== null && isFinished(job.state)) {
      return job;
    }
    if (job === null && seen !== null && isLeaving) {
      return Object.freeze({ ...seen, state: 'succeeded' });
    }
    if (job !== null && seen === null) {
      isLeaving = await leavesOnSuccess(jobs, key);
    }
    seen = job;
    if (signal.aborted) {
      throw new WaitTimeoutError(key, job?.state ?? null);
    }

    await delay(pauseMs, undefined, { signal }).catch(() => {});
  }
}

/**
 * Whether the job is deleted on success (`keep: 'nothing'`); any other job disappears only if somebody deletes it. A
 * job that has disappeared since the last poll counts as deleted on success.
 */
async function leavesOnSuccess(jobs: Store, key: JobKey): Promise<boolean> {
  const details = await jobs.details(key);
  return details === null || details.keep === 'nothing';
}
