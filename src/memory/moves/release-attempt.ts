import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { Micros } from '../../core/basics/time.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { leavingFor, ownedAttempt } from './owned-attempt.ts';

/**
 * Undoes a claim. If a cancel was requested meanwhile, the attempt counts and ends as cancelled.
 *
 * @returns null if the attempt doesn't own its job
 */
export function releaseAttempt(
  database: MemoryDatabase,
  ref: AttemptRef,
  now: Micros,
): 'released' | 'cancelled' | null {
  const owned = ownedAttempt(database, ref);
  if (owned === null) {
    return null;
  }

  const { job, attempt } = owned;
  const clean = { progress: 0, progressMessage: null };

  if (job.cancelRequestedAt !== null) {
    const failureReason = 'cancel_requested';
    database.jobs.update(job, { ...leavingFor('cancelled', job, now), ...clean, failureReason });
    database.attempts.put(attemptKeyOf(attempt), { ...attempt, state: 'cancelled', failureReason, endedAt: now });
    return 'cancelled';
  }

  database.jobs.update(job, { ...leavingFor('queued', job, now), ...clean, attemptCount: job.attemptCount - 1 });
  database.attempts.delete(attemptKeyOf(attempt));
  return 'released';
}
