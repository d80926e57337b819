import type { Micros } from '../basics/clock.ts';
import type { JobKey } from '../basics/job-key.ts';
import { expiryMessage, expiryReason, isTooLate, type Expiry } from '../job/expiry.ts';
import type { Attempt, Settlement } from './attempt.ts';

/** A store that supports `expiresAfter`. Its `settle` also accepts an `ExpirySettlement`. */
export interface ExpiringStore {
  /** Fails the oldest queued jobs of a lane that are too late, whatever the limits of their keys. Skips locked jobs. */
  expireLane(request: LaneExpiry): Promise<ExpiredJob[]>;
}

/** Which of a lane's overdue jobs to expire. */
export interface LaneExpiry {
  /** The executor whose `onFailure` applies. */
  readonly executorId: string;
  readonly lane: Pick<Attempt, 'queue' | 'name' | 'version' | 'priority'>;
  readonly expiry: Expiry;
  readonly limit: number;
}

/** A job that has expired, with the due time that it missed. */
export interface ExpiredJob extends JobKey {
  readonly dueAt: Micros;
}

/** Fails a job and undoes its claim, so that the attempt counts neither for `maxAttempts` nor for a rate limit. */
export type ExpirySettlement = Settlement & {
  readonly outcome: 'failed';
  readonly error: string;
  readonly isExpiry: true;
};

/** Null if the attempt may run. */
export function expirySettlementFor(claimed: Attempt, expiry: Expiry | undefined): ExpirySettlement | null {
  const { scope, id, attempt, token, scheduledFor, startedAt } = claimed;
  if (expiry === undefined || !isTooLate({ nextRunAt: scheduledFor, attemptCount: attempt - 1 }, expiry, startedAt)) {
    return null;
  }

  const failure = { outcome: 'failed', failureReason: expiryReason, error: expiryMessage(expiry) } as const;
  return { scope, id, attempt, token, progress: null, ...failure, isExpiry: true };
}

export function isExpiry(settlement: Settlement): settlement is ExpirySettlement {
  return 'isExpiry' in settlement;
}
