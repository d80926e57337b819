import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { AttemptState, FailureReason } from '../../core/job/states.ts';
import type { Micros } from '../../core/basics/clock.ts';

/** The row of one attempt (execution) of a job. */
export interface StoredAttempt extends AttemptRef {
  readonly executorId: string;
  readonly state: AttemptState;
  readonly progress: number;
  readonly progressMessage: string | null;
  readonly failureReason: FailureReason | null;
  readonly error: string | null;
  readonly resultRef: string | null;
  readonly startedAt: Micros;
  readonly endedAt: Micros | null;
  /** The key whose rate limit counts this start. */
  readonly limitKey?: string;
}
