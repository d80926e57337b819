import { setTimeout as delay } from 'node:timers/promises';
import { durationMs, longestTimerMs, type Duration } from '../../core/basics/duration.ts';
import { describeKey, JobsError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { JobDetails } from '../../core/job/job-details.ts';
import type { Keep } from '../../core/job/keep.ts';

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
  let keep: Keep | undefined;
  for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(pauseMs * 2, longestPauseMs)) {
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
    if (job === null && seen !== null && keep === 'nothing' && canSucceedOnFirstAttempt(seen)) {
      return Object.freeze({ ...seen, state: 'succeeded' });
    }
    seen = job;
    if (signal.aborted) {
      throw new WaitTimeoutError(key, job?.state ?? null);
    }

    await delay(pauseMs, undefined, { signal }).catch(() => {});
  }
}

/** Only a successful first attempt deletes a job with `keep: 'nothing'`. Any other job that is gone was purged. */
function canSucceedOnFirstAttempt({ state, attemptCount, cancelRequestedAt }: JobSnapshot): boolean {
  return cancelRequestedAt === null && attemptCount === (state === 'running' ? 1 : 0);
}

function snapshotOf(details: JobDetails): JobSnapshot {
  const fields = Object.entries(details).filter(([field]) => !(field in detailFields));
  return Object.freeze(Object.fromEntries(fields)) as JobSnapshot;
}

/** The fields that `JobDetails` adds to a snapshot. It is a record so that the compiler reports a missing one. */
const detailFields: Readonly<Record<Exclude<keyof JobDetails, keyof JobSnapshot>, true>> = {
  payload: true,
  repairedPayload: true,
  trace: true,
  timeoutMs: true,
  retryUntil: true,
  executorId: true,
  keep: true,
  failure: true,
};
