import type { Settlement } from '../../core/contracts/attempt.ts';
import type { FailureReason } from '../../core/job/failure-reason.ts';
import type { JobState } from '../../core/job/states.ts';
import type { Micros } from '../../core/basics/time.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { leavingFor, ownedAttempt } from './owned-attempt.ts';

/**
 * Stores an outcome, fenced by the attempt's token. A cancel request overrides the outcome.
 *
 * @returns the job's new state, or null if the attempt doesn't own the job
 */
export function settleAttempt(database: MemoryDatabase, settlement: Settlement, now: Micros): JobState | null {
  const owned = ownedAttempt(database, settlement);
  if (owned === null) {
    return null;
  }

  const { job, attempt } = owned;
  const { outcome, progress } = settlement;
  const state = job.cancelRequestedAt === null ? stateFor(outcome) : 'cancelled';
  const isSnoozed = state === 'queued' && outcome === 'snoozed';
  const isFailure = state !== 'cancelled' && (outcome === 'failed' || outcome === 'rescheduled');
  const { error, ...written } = writtenOf(settlement, state);

  database.jobs.update(job, {
    ...leavingFor(state, job, now),
    ...written,
    attemptLimit: job.attemptLimit + (isSnoozed ? 1 : 0),
    failureCount: job.failureCount + (isFailure ? 1 : 0),
    nextRunAt: state === 'queued' && 'nextRunAt' in settlement ? settlement.nextRunAt : job.nextRunAt,
    progress: Math.max(job.progress, progress?.value ?? 0),
    progressMessage: progress?.message ?? job.progressMessage,
    lastError: error ?? job.lastError,
  });
  database.attempts.put(attemptKeyOf(attempt), {
    ...attempt,
    ...written,
    state: state === 'cancelled' ? 'cancelled' : outcome === 'rescheduled' ? 'failed' : outcome,
    progress: Math.max(attempt.progress, progress?.value ?? 0),
    progressMessage: progress?.message ?? attempt.progressMessage,
    error,
    endedAt: now,
  });

  if (state === 'succeeded' && job.keep === 'nothing' && attempt.attempt === 1 && written.resultRef === null) {
    database.deleteJob(job);
  }

  return state;
}

function stateFor(outcome: Settlement['outcome']): JobState {
  return outcome === 'rescheduled' || outcome === 'snoozed' ? 'queued' : outcome;
}

/** The result, failure reason and error to store. A cancelled job gets `cancel_requested` and no result. */
function writtenOf(
  settlement: Settlement,
  state: JobState,
): { resultRef: string | null; failureReason: FailureReason | null; error: string | null } {
  const said = { resultRef: null, failureReason: null, error: null, ...settlement };

  return {
    resultRef: state === 'succeeded' ? said.resultRef : null,
    failureReason: state === 'cancelled' ? 'cancel_requested' : said.failureReason,
    error: said.error,
  };
}
