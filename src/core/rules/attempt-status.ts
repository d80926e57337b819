import { isRefusal, stateAfter, type AttemptRef, type RunningAttempt, type Settlement } from '../contracts/attempt.ts';
import { isExpiry } from '../contracts/expiry.ts';
import type { AttemptStatus, NotEnded, RecoverAnswer, Recovered } from '../contracts/job-store.ts';
import type { AttemptState, JobState } from '../job/states.ts';

/** The stored state of an attempt and its job, from which a store determines why a write didn't apply. */
export interface AttemptFate {
  /** Null: there is no such attempt, or it has another token. */
  readonly attempt: {
    readonly state: AttemptState;
    readonly resultRef: string | null;
    readonly failureReason: string | null;
    readonly error: string | null;
  } | null;
  /** Null: there is no such job. */
  readonly job: {
    readonly state: JobState;
    /** The fencing token of the running attempt. */
    readonly token: string | null;
    readonly attemptCount: number;
    readonly failureReason: string | null;
    readonly isCancelRequested: boolean;
    /** Whether it has no attempts left. No function of this package reads it. */
    readonly isSpent?: boolean;
  } | null;
}

/** Computes the attempt status that `JobStore.status()` and `JobStore.progress()` return. */
export function attemptStatus(ref: AttemptRef, fate: AttemptFate): AttemptStatus {
  if (!isOwner(ref, fate) || fate.attempt?.state !== 'running') {
    return 'ended';
  }

  return fate.job!.isCancelRequested ? 'cancel_requested' : 'active';
}

/**
 * Returns why an attempt couldn't be ended: it no longer owns the job, its row was deleted, or an open transaction has
 * locked the job.
 */
export function whyNotEnded(ref: AttemptRef, fate: AttemptFate): NotEnded {
  if (!isOwner(ref, fate)) {
    return 'lost';
  }

  return fate.attempt === null ? 'attempt_missing' : fate.attempt.state === 'running' ? 'locked' : 'lost';
}

/**
 * Returns the job state that an earlier write of the same outcome (`settlement`) produced; null if the attempt ended
 * differently or not at all.
 */
export function stateSettledBefore(settlement: Settlement, fate: AttemptFate): JobState | null {
  if (fate.attempt === null && (isExpiry(settlement) || isRefusal(settlement))) {
    // These delete the attempt's row, so only the job shows them.
    const { job } = fate;
    const isWritten = job?.state === stateAfter(settlement) && job.failureReason === settlement.failureReason;
    return isWritten && job.attemptCount === settlement.attempt - 1 ? job.state : null;
  }
  if (fate.attempt === null || isOwner(settlement, fate)) {
    return null;
  }
  if (fate.attempt.state === 'cancelled') {
    return 'cancelled';
  }

  const reached = stateAfter(settlement);
  // The attempt row looks the same whether the job finished or was requeued, so check the job too.
  const isOtherMove = hasRequeued(settlement, fate) === (reached !== 'queued');

  return hasWritten(settlement, fate.attempt) && !isOtherMove ? reached : null;
}

function isOwner({ attempt, token }: AttemptRef, { job }: AttemptFate): boolean {
  return job?.state === 'running' && job.token === token && job.attemptCount === attempt;
}

function hasWritten(settlement: Settlement, attempt: NonNullable<AttemptFate['attempt']>): boolean {
  const { outcome } = settlement;

  return (
    attempt.state === (outcome === 'rescheduled' ? 'failed' : outcome) &&
    attempt.resultRef === (outcome === 'succeeded' ? settlement.resultRef : null) &&
    attempt.failureReason === ('failureReason' in settlement ? settlement.failureReason : null) &&
    attempt.error === ('error' in settlement ? settlement.error : null)
  );
}

/** Whether the attempt left its job queued; null if that is unknown because the job has changed since. */
function hasRequeued({ attempt }: AttemptRef, { job }: AttemptFate): boolean | null {
  if (job?.attemptCount !== attempt) {
    return null;
  }
  if (job.state === 'queued') {
    // An operator's `retry()` also queues the job, but clears its failure reason.
    return job.failureReason === null ? null : true;
  }

  return job.state === 'succeeded' || job.state === 'failed' || job.state === 'interrupted' ? false : null;
}

/** Pairs attempts with the results of `JobStore.recover()`, and keeps those that the call ended. */
export function recoveredOf(attempts: readonly RunningAttempt[], answers: readonly RecoverAnswer[]): Recovered[] {
  return attempts.flatMap((attempt, index) => {
    const state = answers[index]!;
    return isRecovered(state) ? [{ attempt, state }] : [];
  });
}

export function isRecovered(answer: RecoverAnswer | undefined): answer is Recovered['state'] {
  return answer === 'queued' || answer === 'interrupted' || answer === 'cancelled';
}
