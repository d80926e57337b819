import type { Dedupe } from './dedupe.ts';
import type { FailureReason } from './failure-reason.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { AttemptState, JobState, OnInterrupt } from './states.ts';

/** A frozen snapshot of a job, without its payload. */
export interface JobSnapshot extends JobKey {
  readonly name: string;
  readonly version: string;
  /** The current queue; an operator may have moved the job. */
  readonly queue: string;
  readonly priority: number;
  readonly state: JobState;
  /** The number of attempts so far. */
  readonly attemptCount: number;
  /**
   * Failures since the job was submitted or last resurrected. Snoozes (`SnoozeError`) and interruptions don't count.
   */
  readonly failureCount: number;
  /** The maximum number of attempts, as submitted. */
  readonly maxAttempts: number;
  /** The current attempt limit. A snooze adds one; `resurrect` grants `maxAttempts` new attempts. */
  readonly attemptLimit: number;
  readonly onInterrupt: OnInterrupt;
  /** The progress of the current or last attempt, 0 to 100. */
  readonly progress: number;
  readonly progressMessage: string | null;
  /** The string that the handler returned or `markSucceeded` was given; null unless the job succeeded. */
  readonly resultRef: string | null;
  readonly failureReason: FailureReason | null;
  /** The last error, at most 8 KiB. It is kept after a later success. */
  readonly lastError: string | null;
  /** The first line of `lastError`, such as `TypeError: amount is undefined`. A custom store may omit it. */
  readonly lastErrorMessage?: string | null;
  readonly cancelRequestedAt: Date | null;
  readonly cancelReason: string | null;
  readonly uniqueKey: string | null;
  /** Absent unless the job was submitted with the `dedupe` option. */
  readonly dedupe?: Dedupe;
  /** The key whose limits apply to the job. Absent unless its definition's `limit` gave it one. */
  readonly limitKey?: string;
  /** Whether an operator has replaced the submitted payload. */
  readonly isRepaired: boolean;
  /** The `actor` of the last operator action; null if there was none, or it had no `actor`. */
  readonly changedBy: string | null;
  readonly metadata: Readonly<Record<string, string>>;
  /**
   * The id of the recurring job that created it, which may since have been removed; `notBefore` is then the time that
   * the cron expression matched.
   */
  readonly recurringId: string | null;
  /** The earliest start time, as submitted. */
  readonly notBefore: Date | null;
  /** When the job is or was due. */
  readonly nextRunAt: Date;
  readonly createdAt: Date;
  /** When the current or last attempt started; null if none has, and while it is queued. A custom store may omit it. */
  readonly startedAt?: Date | null;
  readonly finishedAt: Date | null;
  /** Incremented by every write to the job. */
  readonly revision: number;
}

/** A snapshot of one attempt of a job. */
export interface AttemptSnapshot extends JobKey {
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  readonly state: AttemptState;
  readonly executorId: string;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly failureReason: FailureReason | null;
  readonly error: string | null;
  /** The first line of `error`. A custom store may omit it. */
  readonly errorMessage?: string | null;
  readonly resultRef: string | null;
  readonly startedAt: Date;
  readonly endedAt: Date | null;
}

/**
 * Which stored job a submission matched: none, one with the same scope and id, or an active one with the same
 * `uniqueKey` or `dedupe` key.
 */
export type Matched = 'none' | 'identity' | 'uniqueKey';

/** The result of `stage` or `submit`. */
export interface StageResult {
  readonly job: JobSnapshot;
  /** Whether this call created the job. If false, `job` already existed. */
  readonly created: boolean;
  readonly matched: Matched;
}

/** The jobs that a call created. */
export function createdOf(results: readonly StageResult[]): JobSnapshot[] {
  return results.filter(({ created }) => created).map(({ job }) => job);
}
