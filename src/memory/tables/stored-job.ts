import type { JobFailure } from '../../core/job/failure-job.ts';
import { dedupeHashOf, isMergeable, type Dedupe } from '../../core/job/dedupe.ts';
import type { FailureReason, JobState, OnInterrupt } from '../../core/job/states.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { ResolvedRetryPolicy } from '../../core/job/retry-policy.ts';
import type { Keep } from '../../core/job/option-checks.ts';
import { limitKeysOf, type LimitKeys } from '../../core/job/limit.ts';
import type { Submission } from '../../core/job/submission.ts';
import { microsOf, microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type { TraceContext } from '../../core/job/trace-context.ts';
import { uniqueKeyOf } from './keys.ts';

/** The row of a job: a frozen, plain object with timestamps in microseconds. */
export interface StoredJob extends JobKey, LimitKeys {
  readonly name: string;
  readonly version: string;
  readonly payload: string;
  /**
   * A payload repaired by an operator. Handlers get it instead of `payload`; a repeated submission of the job is
   * compared with `payload`, never with this.
   */
  readonly payloadOverride: string | null;
  readonly queue: string;
  /** The queue as submitted, if an operator has moved the job since. */
  readonly initialQueue: string | null;
  readonly priority: number;
  readonly maxAttempts: number;
  readonly attemptLimit: number;
  readonly notBefore: Micros | null;
  readonly nextRunAt: Micros;
  readonly state: JobState;
  readonly attemptCount: number;
  readonly failureCount: number;
  /** The fencing token; set while the job is running. */
  readonly token: string | null;
  readonly executorId: string | null;
  readonly onInterrupt: OnInterrupt;
  readonly keep?: Keep;
  readonly timeoutMs: number | null;
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  readonly retryUntil: Micros | null;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly cancelRequestedAt: Micros | null;
  readonly cancelReason: string | null;
  readonly resultRef: string | null;
  /** The JSON result of a succeeded job. */
  readonly result?: string;
  readonly failureReason: FailureReason | null;
  readonly lastError: string | null;
  /** Set for a failure job (`onFailure`). */
  readonly failure?: JobFailure;
  readonly uniqueKey: string | null;
  readonly dedupe?: Dedupe;
  /**
   * Scope and `uniqueKey` as one string, or the hash of its `dedupe` key, while the job holds that key. Null once the
   * job has finished; a retry doesn't reacquire it.
   */
  readonly heldKey: string | null;
  readonly metadata: Readonly<Record<string, string>>;
  readonly recurringId: string | null;
  readonly trace: TraceContext | null;
  readonly changedBy: string | null;
  /** The ids of its parents: the jobs of the same scope that must succeed before it is queued. */
  readonly after: readonly string[];
  readonly createdAt: Micros;
  readonly startedAt?: Micros;
  readonly finishedAt: Micros | null;
  readonly revision: number;
}

/**
 * Builds a job row. It is due at `now` unless it has `notBefore`. `createdAt` may be up to a second ahead of `now`,
 * because it increases strictly within a process to keep jobs in creation order.
 */
export function newJob(
  submission: Submission,
  { now, createdAt }: { readonly now: Micros; readonly createdAt: Micros },
  recurringId: string | null,
): StoredJob {
  const { scope, id, name, version, payload, queue, priority, maxAttempts, onInterrupt, timeoutMs } = submission;
  const { retryPolicy, lifetimeMs, uniqueKey, trace } = submission;
  const notBefore = submission.notBefore === null ? null : microsOf(submission.notBefore);
  const isAwaiting = submission.after.length > 0 || isMergeable(submission);
  // Clamp a past `notBefore` to now, or the difference would later count as time spent awaiting.
  const firstDue = isAwaiting ? Math.max(notBefore ?? now, now) : (notBefore ?? now);

  return {
    scope, id, name, version, payload, queue, priority, maxAttempts, onInterrupt, timeoutMs, uniqueKey, recurringId, trace, notBefore, createdAt,
    keep: submission.keep ?? 'everything',
    payloadOverride: null,
    initialQueue: null,
    changedBy: null,
    attemptLimit: maxAttempts,
    nextRunAt: firstDue,
    state: isAwaiting ? 'awaiting' : 'queued',
    attemptCount: 0,
    failureCount: 0,
    token: null,
    executorId: null,
    retryPolicy: retryPolicy === null || retryPolicy === false ? retryPolicy : Object.freeze({ ...retryPolicy }),
    retryUntil: lifetimeMs === null ? null : Math.max(firstDue, now) + microsOfMs(lifetimeMs),
    progress: 0,
    progressMessage: null,
    cancelRequestedAt: null,
    cancelReason: null,
    resultRef: null,
    failureReason: null,
    lastError: null,
    ...(submission.dedupe !== undefined && { dedupe: submission.dedupe }),
    ...limitKeysOf(submission),
    heldKey: heldKeyOf(submission),
    metadata: Object.freeze({ ...submission.metadata }),
    after: Object.freeze([...submission.after]),
    finishedAt: null,
    revision: 1,
  }; // prettier-ignore
}

/** The key that a job takes with its insert. A mergeable job gets its key from the merge that queues it. */
export function heldKeyOf(submission: Submission): string | null {
  if (submission.uniqueKey !== null) {
    return uniqueKeyOf(submission.scope, submission.uniqueKey);
  }

  return isMergeable(submission) ? null : dedupeHashOf(submission);
}
