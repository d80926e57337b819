import type { JobKey } from '../basics/job-key.ts';
import type { Dedupe } from './dedupe.ts';
import type { JobFailure } from './failure-job.ts';
import type { AttemptState, FailureReason, JobState } from './states.ts';
import type { Keep } from './option-checks.ts';
import type { StoredOptions } from './stored-options.ts';
import type { TraceContext } from './trace-context.ts';

/** A frozen snapshot of a job, without its payload. */
export interface JobSnapshot extends JobKey, StoredOptions {
  /** What its handler gets as `job.idempotencyKey`. */
  readonly idempotencyKey: string;
  readonly name: string;
  readonly version: string;
  /** The current queue; an operator may have moved the job. */
  readonly queue: string;
  readonly state: JobState;
  /** The number of attempts so far, including interrupted ones. */
  readonly attemptCount: number;
  /**
   * Failures since the job was submitted, was last resurrected or completed a step. It determines the backoff. Snoozes
   * (`SnoozeError`) and interruptions don't count.
   */
  readonly failureCount: number;
  /** The maximum number of attempts, as submitted. */
  readonly maxAttempts: number;
  /** The current attempt limit. A snooze adds one; `resurrect` and a completed step renew the job's `maxAttempts`. */
  readonly attemptLimit: number;
  /** The progress of the current or last attempt, 0 to 100. */
  readonly progress: number;
  readonly progressMessage: string | null;
  /** The string that the handler returned or `markSucceeded` was given; null unless the job succeeded. */
  readonly resultRef: string | null;
  readonly failureReason: FailureReason | null;
  /** The last error, at most 8 KiB. It is kept after a later success. */
  readonly lastError: string | null;
  /** The first line of `lastError`, such as `TypeError: amount is undefined`. */
  readonly lastErrorMessage: string | null;
  readonly cancelRequestedAt: Date | null;
  readonly cancelReason: string | null;
  /** Null unless a release before 2.0 has stored the job with the option of this name. */
  readonly uniqueKey: string | null;
  /** Absent unless the job was submitted with the `dedupe` option. */
  readonly dedupe?: Dedupe;
  /** The key whose limits apply to the job. Absent unless its definition's `limit` gave it one. */
  readonly limitKey?: string;
  /** What the job is about, such as `order:42`. Absent unless it has a subject. */
  readonly subject?: string;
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
  /** When the current or last attempt started; null if none has, or the job is queued or expired. */
  readonly startedAt: Date | null;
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
  /** Present with `attempts(id, { executor: true })`, until a week after the executor has stopped. */
  readonly executor?: { readonly name: string; readonly host: string };
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly failureReason: FailureReason | null;
  readonly error: string | null;
  /** The first line of `error`. */
  readonly errorMessage: string | null;
  readonly resultRef: string | null;
  readonly startedAt: Date;
  readonly endedAt: Date | null;
}

/**
 * Which stored job a submission matched: none, one with the same scope and id, or an active one with the same
 * `dedupe` key (`'uniqueKey'`).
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

/** A job snapshot plus the fields that job lists omit, such as the payload and trace context. */
export interface JobDetails extends JobSnapshot {
  /** The submitted JSON string, byte for byte. */
  readonly payload: string;
  /** The JSON string that an operator substituted and that the job now runs with; null if it wasn't repaired. */
  readonly repairedPayload: string | null;
  /** The stored result as a JSON string. Absent unless a job whose definition has `result` has succeeded with one. */
  readonly result?: string;
  /** The trace context of the request that created the job; null if there was none. */
  readonly trace: TraceContext | null;
  /** The timeout of one attempt in milliseconds; null if the definition's applies. */
  readonly timeoutMs: number | null;
  /** No retry starts after this time; null for no limit. */
  readonly retryUntil: Date | null;
  /** The executor that is running the job; null if it isn't running. */
  readonly executorId: string | null;
  /** What is kept of the job after it succeeds. Absent means `'everything'`. */
  readonly keep?: Keep;
  /** For a failure job (`onFailure`): the job that failed, and why. Absent for other jobs. */
  readonly failure?: JobFailure;
  /** For a job that `runAgain()` created: the id of the original, which may since have been deleted. */
  readonly copyOf?: string;
}

/** The dependency graph of a job: its direct and indirect parents and children. */
export interface JobFamily {
  /** The job, then related jobs by distance in the dependency graph. */
  readonly jobs: readonly JobSnapshot[];
  /** The dependencies between these jobs. */
  readonly edges: readonly JobEdge[];
  /** Whether the graph has more jobs than the `limit` passed to `family()`, so that some are missing. */
  readonly isMore: boolean;
}

/** A dependency: the child waits for the parent. */
export interface JobEdge {
  readonly parentId: JobKey['id'];
  readonly childId: JobKey['id'];
}
