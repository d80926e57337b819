import type { FailureReason } from '../job/failure-reason.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { ResolvedRetryPolicy } from '../job/retry-policy.ts';
import type { OnInterrupt } from '../job/submission.ts';
import type { Micros } from '../basics/time.ts';
import type { TraceContext } from '../job/trace-context.ts';

/** Addresses one attempt: its job, its number, and the token that only this attempt has. */
export interface AttemptRef extends JobKey {
  /** 1 for the first start. */
  readonly attempt: number;
  /** A UUIDv4 made by the start. Only the attempt that has the current token may change the job. */
  readonly token: string;
}

/** A started attempt, with everything that its executor needs. Times are in microseconds. */
export interface Attempt extends AttemptRef {
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  readonly priority: number;
  /** The payload to run: the repaired one if there is one, else the text as submitted. */
  readonly payload: string;
  readonly maxAttempts: number;
  readonly attemptLimit: number;
  readonly failureCount: number;
  readonly onInterrupt: OnInterrupt;
  /** Null: as the definition says. */
  readonly timeoutMs: number | null;
  /** Null: as the definition says. */
  readonly retryPolicy: ResolvedRetryPolicy | false | null;
  readonly retryUntil: Micros | null;
  readonly scheduledFor: Micros;
  readonly metadata: Readonly<Record<string, string>>;
  /** As submitted. */
  readonly trace: TraceContext | null;
  readonly startedAt: Micros;
  /**
   * True if the job was queued by a recovery with the reason `lease_lapsed` or `instance_restart`, else absent. A store that sets
   * this also obeys `maxSuspicion` of a claim; without it, jobs that crashed together aren't kept apart.
   */
  readonly isAfterCrash?: boolean;
  /** A field whose stored text can't be read, as somebody has edited it: the attempt fails, and its handler isn't called. */
  readonly unreadable?: string;
}

/** An attempt that is running according to the database, as recovery sees it. */
export interface RunningAttempt extends AttemptRef {
  readonly name: string;
  readonly version: string;
  readonly queue: string;
  readonly executorId: string;
  readonly onInterrupt: OnInterrupt;
  /** Present if the filter had `withStartedAt` and the store supports that. */
  readonly startedAt?: Micros;
}

/** The last progress of an attempt, stored with its settlement. */
export interface Progress {
  /** 0 to 100. */
  readonly value: number;
  readonly message: string | null;
}

/** How an attempt has ended. The store checks only the token and the cancel mark. */
export type Settlement = AttemptRef & { readonly progress: Progress | null } & (
    | { readonly outcome: 'succeeded'; readonly resultRef: string | null }
    | {
        readonly outcome: 'failed' | 'interrupted';
        readonly failureReason: FailureReason;
        readonly error: string | null;
      }
    | {
        readonly outcome: 'rescheduled';
        readonly nextRunAt: Micros;
        readonly failureReason: FailureReason;
        readonly error: string | null;
      }
    | { readonly outcome: 'snoozed'; readonly nextRunAt: Micros }
  );
export type SettlementOutcome = Settlement['outcome'];
