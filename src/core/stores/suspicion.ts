import type { FailureReason } from '../job/failure-reason.ts';
import { suspicions, type Suspicion } from '../contracts/suspicion-levels.ts';

/** The counters from which `suspicionOf()` ranks how likely a job's next attempt is to crash the process. */
export interface CrashHistory {
  readonly isAfterCrash: boolean;
  readonly attemptCount: number;
  readonly attemptLimit: number;
  readonly maxAttempts: number;
  readonly failureCount: number;
}

/** Whether this failure reason means that the attempt's executor died: its lease expired, or its process restarted. */
export function isCrash(reason: FailureReason | null): boolean {
  return reason === 'lease_lapsed' || reason === 'instance_restart';
}

export function suspicionOf(job: CrashHistory): Suspicion {
  if (!job.isAfterCrash) {
    return 'none';
  }
  if (job.attemptCount + 1 >= job.attemptLimit) {
    return 'last_start';
  }

  return interruptionsOf(job) > 1 ? 'crashed_again' : 'crashed_once';
}

/**
 * Counts interrupted attempts: those that neither failed nor were refunded. A snooze (`SnoozeError`) and an operator's
 * `resurrect()` refund attempts by raising `attemptLimit`.
 */
export function interruptionsOf({ attemptCount, attemptLimit, maxAttempts, failureCount }: CrashHistory): number {
  return attemptCount - (attemptLimit - maxAttempts) - failureCount;
}

export function isAtMost(suspicion: Suspicion, max: Suspicion): boolean {
  return suspicions.indexOf(suspicion) <= suspicions.indexOf(max);
}
