import { describeKey, JobsError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';

/** Why the signal of an attempt was aborted. */
export type AbortWhy = 'cancelled' | 'timed_out' | 'stopped' | 'lost';

const explanation: Record<AbortWhy, string> = {
  cancelled: 'a cancel of the job was requested',
  timed_out: 'its time is up',
  stopped: 'the executor is stopping',
  lost: 'it no longer owns the job',
};

/**
 * The `reason` of a handler's aborted signal. If `why` is `lost`, `cause` is a StaleAttemptError or an
 * AttemptMissingError.
 */
export class AttemptAbortedError extends JobsError {
  readonly code = 'ATTEMPT_ABORTED';
  readonly key: JobKey;
  readonly attempt: number;
  readonly why: AbortWhy;

  constructor(key: JobKey, attempt: number, why: AbortWhy, options?: ErrorOptions) {
    super(`Attempt ${attempt} of job ${describeKey(key)} was aborted: ${explanation[why]}.`, options);
    this.key = key;
    this.attempt = attempt;
    this.why = why;
  }
}
