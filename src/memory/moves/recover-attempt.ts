import type { AttemptRef } from '../../core/contracts/attempt.ts';
import { whyNotEnded } from '../../core/stores/attempt-status.ts';
import type { RecoverAnswer, Recovery } from '../../core/contracts/job-store.ts';
import type { Micros } from '../../core/basics/time.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { fateOf } from './fate-of.ts';
import { resolveChildren } from './resolve-jobs.ts';
import { leavingFor, ownedAttempt } from './owned-attempt.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Ends an attempt whose executor is gone, and requeues, interrupts or cancels its job. */
export function recoverAttempt(
  database: MemoryDatabase,
  ref: AttemptRef,
  { requeue, reason }: Recovery,
  now: Micros,
): RecoverAnswer {
  const owned = ownedAttempt(database, ref);
  if (owned === null) {
    return whyNotEnded(ref, fateOf(database, ref));
  }

  const { job, attempt } = owned;
  const state = stateFor(job, requeue);
  const failureReason = state === 'cancelled' ? 'cancel_requested' : reason;

  database.jobs.update(job, {
    ...leavingFor(state, job, now),
    failureReason,
    nextRunAt: state === 'queued' ? now : job.nextRunAt,
  });
  database.attempts.put(attemptKeyOf(attempt), {
    ...attempt,
    state: state === 'cancelled' ? 'cancelled' : 'interrupted',
    failureReason,
    endedAt: now,
  });

  if (state === 'cancelled') {
    resolveChildren(database, ref, now);
  }

  return state;
}

function stateFor(job: StoredJob, requeue: Recovery['requeue']): 'queued' | 'interrupted' | 'cancelled' {
  if (job.cancelRequestedAt !== null) {
    return 'cancelled';
  }

  const mayRunAgain = requeue === 'always' || (requeue === 'declared' && job.onInterrupt === 'requeue');
  return mayRunAgain && job.attemptCount < job.attemptLimit ? 'queued' : 'interrupted';
}
