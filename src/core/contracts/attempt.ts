import type { JobFailure } from '../job/failure-job.ts';
import type { FailureReason, JobState, OnInterrupt } from '../job/states.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { ResolvedRetryPolicy } from '../job/retry-policy.ts';
import type { Micros } from '../basics/clock.ts';
import type { StoredOptions } from '../job/stored-options.ts';
import type { TraceContext } from '../job/trace-context.ts';

/** Identifies one attempt: its job, its number and its fencing token. */
export interface AttemptRef extends JobKey {
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * The fencing token, a UUIDv4 generated when the attempt starts. Only the attempt with the current token may change
   * the job.
   */
  readonly token: string;
}

/** A started attempt, with everything that its executor needs. Times are in microseconds. */
export interface Attempt extends AttemptRef, StoredOptions {
  readonly name: string;
  readonly version: string;
  /** The JSON payload to run: an operator's replacement (`repair()`) if there is one, otherwise the submitted one. */
  readonly payload: string;
  readonly attemptLimit: number;
  readonly failureCount: number;
  /** The attempt's timeout in milliseconds; null if the definition's timeout applies. */
  readonly timeoutMs: number | null;
  /** Null if the retry policy of the job's definition applies. */
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  readonly retryUntil: Micros | null;
  readonly scheduledFor: Micros;
  readonly metadata: Readonly<Record<string, string>>;
  /**
   * What the job is about, such as `order:42`. Absent unless it has a subject. A store must copy it from the
   * submission, or handlers don't get it.
   */
  readonly subject?: string;
  /** The W3C trace context with which the job was enqueued; null if there was none. */
  readonly trace: TraceContext | null;
  readonly startedAt: Micros;
  /**
   * True if the job was requeued because its executor died (the reason `lease_lapsed` or `instance_restart`), else
   * absent. Executors use it to isolate jobs that crashed together, since one of them may be the cause. A store that
   * sets it must also obey `ClaimRequest.maxSuspicion`, with which a claim skips such jobs.
   */
  readonly isAfterCrash?: boolean;
  /** The name of a field that a manual edit made unreadable. The attempt then fails without calling its handler. */
  readonly unreadable?: string;
  /** Set by the built-in stores for a failure job (`onFailure`). */
  readonly failure?: JobFailure;
  /** @internal The limit key with which the job was stored. Absent if its definition had no `limit`. */
  readonly limitKey?: string;
  /** @internal Set if an executor refused the payload at the last claim. */
  readonly wasRefused?: true;
  /** @internal Set if the job started under a rate limit, which keeps all its rows whatever its `keep`. */
  readonly hasRate?: true;
}

/** An attempt that is running according to the database, with the fields needed to end it if its executor is gone. */
export interface RunningAttempt extends AttemptRef {
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  readonly executorId: string;
  readonly onInterrupt: OnInterrupt;
  /** Present if `JobStore.running()` was called with `withStartedAt` and the store supports that. */
  readonly startedAt?: Micros;
}

/** The last progress of an attempt, stored with its outcome. */
export interface Progress {
  /** 0 to 100. */
  readonly value: number;
  readonly message: string | null;
}

/**
 * The outcome of an attempt, for the store to write. The store checks only that the fencing token is current, and
 * whether a cancellation was requested.
 */
export type Settlement = AttemptRef & { readonly progress: Progress | null } & (
    | { readonly outcome: 'succeeded'; readonly resultRef: string | null }
    | {
        readonly outcome: 'failed' | 'interrupted';
        readonly failureReason: FailureReason;
        readonly error: string | null;
        /** The attempt is `failed`, but the job becomes `interrupted`, and so keeps its ordered key. */
        readonly holdsKey?: boolean;
      }
    | {
        readonly outcome: 'rescheduled';
        readonly nextRunAt: Micros;
        readonly failureReason: FailureReason;
        readonly error: string | null;
      }
    | { readonly outcome: 'snoozed'; readonly nextRunAt: Micros }
    | Refusal
  );

/** Postpones a job whose payload was refused, and undoes its claim: it counts neither for `maxAttempts` nor for a rate limit. */
export interface Refusal {
  readonly outcome: 'snoozed';
  readonly nextRunAt: Micros;
  readonly failureReason: 'payload_invalid';
  readonly error: string;
}

export function isRefusal(settlement: Settlement): settlement is Settlement & Refusal {
  return settlement.outcome === 'snoozed' && 'failureReason' in settlement;
}

/** How a `Settlement` ends its attempt. */
export type SettlementOutcome = Settlement['outcome'];

/** The state in which a settlement leaves a job that has no cancel request. */
export function stateAfter(settlement: Settlement): JobState {
  const { outcome } = settlement;
  if (outcome === 'rescheduled' || outcome === 'snoozed') return 'queued';

  return outcome === 'failed' && settlement.holdsKey ? 'interrupted' : outcome;
}
