import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { Compensation } from '../job/cancel-job.ts';
import type { Dedupe } from '../job/dedupe.ts';
import { isFinished, type AttemptState, type FailureReason, type JobState, type OnInterrupt } from '../job/states.ts';

/**
 * A change to a job, as decided by a pure function such as `settle` or `cancel`. A store writes both patches
 * atomically, and increments the job's `revision`.
 */
export interface Transition<Result> {
  /** What the store method returns for this job, such as `'cancelled'`. */
  readonly result: Result;
  /** If absent, nothing is written. */
  readonly job?: JobPatch;
  /** Applies to the job's running attempt. */
  readonly attempt?: AttemptPatch | 'delete';
}

/** The fields of a job that transitions read. */
export interface JobRecord extends JobKey {
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  readonly initialQueue: string | null;
  readonly state: JobState;
  /** The fencing token of the running attempt. */
  readonly token: string | null;
  readonly maxAttempts: number;
  readonly attemptLimit: number;
  readonly attemptCount: number;
  readonly failureCount: number;
  readonly failureReason: FailureReason | null;
  readonly onInterrupt: OnInterrupt;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly cancelRequestedAt: Micros | null;
  readonly nextRunAt: Micros;
  readonly retryUntil: Micros | null;
  readonly createdAt: Micros;
  readonly limitKey?: string | null;
}

/** The fields to write. A missing field keeps its value. */
export type JobPatch = Partial<
  Omit<JobRecord, 'scope' | 'id' | 'maxAttempts' | 'onInterrupt' | 'limitKey'> & {
    readonly executorId: null;
    readonly startedAt: null;
    /** Null frees the job's unique key. Only a merge or a retry sets one. */
    readonly heldKey: string | null;
    readonly priority: number;
    readonly payloadOverride: string;
    readonly dedupe: Dedupe;
    readonly limitKey: string;
    readonly failureLimitKey: string;
    readonly cancelReason: string | null;
    readonly resultRef: string | null;
    readonly result: string;
    readonly lastError: string | null;
    readonly changedBy: string | null;
    readonly finishedAt: Micros | null;
  }
>;

/** The new values of a running attempt. A missing field is null. */
export interface AttemptPatch {
  readonly state: AttemptState;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly failureReason?: FailureReason | null;
  readonly error?: string | null;
  readonly resultRef?: string | null;
  readonly endedAt?: Micros;
  /** If missing, the stored log is kept. */
  readonly log?: string | undefined;
}

/** `ready`: all parents have succeeded. `dead`: one has failed, was cancelled or was deleted. Otherwise `waiting`. */
export type ParentsState = 'ready' | 'waiting' | 'dead';

export interface TransitionContext {
  readonly now: Micros;
  /**
   * The combined state of the job's parents. Present only if the `OperatorAction` sets `isRequeue`, because reading
   * it takes further lookups.
   */
  readonly parents?: ParentsState | undefined;
  /** The cancel job (`onCancel`) of a cancelled job, if it has had one. Read under the same condition. */
  readonly compensation?: Compensation | undefined;
  /** The job's `dedupe` key, if it has one, and whether any job holds it. Read under the same condition. */
  readonly dedupeKey?: { readonly hash: string; readonly isHeld: boolean } | undefined;
}

export const noProgress = { progress: 0, progressMessage: null } as const;

/**
 * Moves a job to a state other than `running`: clears its executor and fencing token and, if the job finishes, frees
 * its unique key.
 */
export function enter(state: JobState, now: Micros): JobPatch {
  return {
    state,
    token: null,
    executorId: null,
    ...(isFinished(state) ? { finishedAt: now, heldKey: null } : { finishedAt: null }),
  };
}

/** Shifts the due time and the retry deadline by the time spent waiting for parents, so that it counts for neither. */
export function withoutWait(
  { nextRunAt, retryUntil }: JobRecord,
  now: Micros,
): Pick<JobRecord, 'nextRunAt' | 'retryUntil'> {
  const waited = Math.max(now - nextRunAt, 0);
  return { nextRunAt: nextRunAt + waited, retryUntil: retryUntil === null ? null : retryUntil + waited };
}
