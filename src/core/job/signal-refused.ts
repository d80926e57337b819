import { describeKey, JobsError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { listedName, type SignalRefusal } from './steps.ts';

const catchIt = 'Where that can happen, catch `SignalRefusedError`, inside any step, and check its `answer`.';

const explanations: Readonly<Record<SignalRefusal, string>> = {
  not_found:
    "doesn't exist, or has another definition. Enqueue it first, and use `jobs.scope(…)` for a job with a scope.",
  timed_out: `has stopped waiting for it. ${catchIt}`,
  finished: `has ended, or is being cancelled. ${catchIt}`,
};

/**
 * A signal has reached no workflow. Nothing was written, and your transaction stays usable. A job or message that doesn't
 * catch it is retried after `not_found`. After any other answer it fails permanently, and holds its ordered key.
 */
export class SignalRefusedError extends JobsError {
  readonly code = 'SIGNAL_REFUSED';
  readonly key: JobKey;
  /**
   * - `not_found`: no job has this id and the definition's name.
   * - `timed_out`: the job has stopped waiting for this signal, or has 1,000 steps and can't begin another wait.
   * - `finished`: the job has succeeded or expired, failed with a `PermanentError`, or was cancelled.
   */
  readonly answer: SignalRefusal;

  /** The message omits the signal's suffix, which may be personal data. */
  constructor(key: JobKey, signal: string, answer: SignalRefusal) {
    super(`The signal "${listedName(signal)}" was not sent: job ${describeKey(key)} ${explanations[answer]}`);
    this.key = key;
    this.answer = answer;
  }
}
