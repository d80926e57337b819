import type { Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt, AttemptRef } from '../../core/contracts/attempt.ts';
import type { JobStore, RecoverAnswer, Recovered } from '../../core/contracts/job-store.ts';
import type { CrashAnswer, Store } from '../../core/contracts/store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { eventAttempt, type EventAttempt } from '../../core/events/events.ts';
import type { FailureReason } from '../../core/job/states.ts';
import { retryUntilAborted, sleep } from '../../core/loops/waiting.ts';
import { isRecovered } from '../../core/rules/attempt-status.ts';

const pageSize = 500;

/**
 * Declares executors with an expired lease dead, and recovers the jobs that dead or stopped executors left running.
 *
 * @param watch receives the next lease expiry, if that is no later than its `horizon`, and learns of lost merges
 * @returns how many attempts were recovered
 */
export async function recoverLapsed(
  store: Pick<JobStore, 'recoverLapsed'>,
  events: EventStream,
  watch?: { readonly horizon: Micros; readonly onNextLapse: (at: Micros) => void; readonly onLostMerge?: () => void },
): Promise<number> {
  let total = 0;

  for (;;) {
    const answer: CrashAnswer = await store.recoverLapsed(pageSize, watch?.horizon);
    const { lapsed, recovered, nextLapseAt, hasUnmergedKeys } = answer;
    if (hasUnmergedKeys) {
      watch?.onLostMerge?.();
    }
    if (nextLapseAt !== undefined) {
      watch?.onNextLapse(nextLapseAt);
    }
    if (lapsed.length > 0) {
      events.emit({ event: 'executors_lapsed', lapsed });
    }
    recovered.forEach(one => emitRecovered(events, one, 'lease_lapsed'));

    total += recovered.length;
    if (recovered.length < pageSize) {
      return total;
    }
  }
}

/**
 * The IDs of this process's running executors. Without a lease, the database doesn't show whether an executor is alive.
 */
export const liveExecutors = new Set<string>();

const orphansPerPage = 100;

/**
 * Recovers the jobs that killed processes left running. With `lease: false`, only one process at a time may run jobs,
 * so they are recovered immediately. Otherwise, only jobs under an expired lease are.
 *
 * @returns how many attempts were recovered
 */
export async function recoverOrphans(
  { store, events, logger }: { readonly store: Store; readonly events: EventStream; readonly logger: Logger },
  hasLease: boolean,
): Promise<number> {
  if (!hasLease) {
    const recovered = await recoverRunning(store, id => liveExecutors.has(id), events);
    await store.retireUnleased([...liveExecutors]);

    return recovered;
  }

  const [unleased] = await store.running({ unleased: true, limit: 1 });
  if (unleased !== undefined) {
    logger.warn(
      { event: 'unleased_running', executorId: unleased.executorId },
      'jobs are running under an executor without a lease; if it is gone, start one with `lease: false` once to recover them',
    );
  }

  return recoverLapsed(store, events);
}

/**
 * Recovers the jobs that executors without a lease left running, except those of this process's live executors.
 *
 * @returns how many were recovered
 */
async function recoverRunning(
  store: Pick<JobStore, 'running' | 'recover'>,
  isAlive: (executorId: string) => boolean,
  events: EventStream,
): Promise<number> {
  /** Attempts that stay running. The page size grows by their number, so that they can't fill every page. */
  const kept = new Set<string>();
  let recovered = 0;

  for (;;) {
    const page = await store.running({ unleased: true, limit: orphansPerPage + kept.size });
    const unseen = page.filter(({ token }) => !kept.has(token));
    if (unseen.length === 0) {
      return recovered;
    }

    const orphans = unseen.filter(({ executorId }) => !isAlive(executorId));
    const answers = await recover(store, orphans, 'instance_restart', events);
    const done = orphans.filter((_, index) => isRecovered(answers[index]));
    unseen.forEach(({ token }) => kept.add(token));
    done.forEach(({ token }) => kept.delete(token));
    recovered += done.length;
  }
}

const lockedDelayMs = 100;

interface Parts {
  readonly store: Pick<JobStore, 'recover'>;
  readonly events: EventStream;
  readonly logger: Logger;
}

/**
 * Ends the attempts that a shutdown interrupted, and applies each job's `onInterrupt` policy. Jobs locked by an open
 * transaction are retried until `budget` is aborted. Failures are logged.
 *
 * @returns how many were recovered
 */
export async function recoverInterrupted(
  parts: Parts,
  executorId: string,
  interrupted: readonly Attempt[],
  budget: AbortSignal,
): Promise<number> {
  try {
    return await recoverAll(
      parts,
      interrupted.map(attempt => ({ ...attempt, executorId })),
      budget,
    );
  } catch (error) {
    parts.logger.error(
      { event: 'recover_failed', executorId, attempts: interrupted.length, error },
      'could not recover interrupted jobs; they will be recovered when an executor next starts',
    );
    return 0;
  }
}

async function recoverAll({ store, events }: Parts, interrupted: readonly Attempt[], budget: AbortSignal) {
  let recovered = 0;

  for (let attempts = interrupted; attempts.length > 0;) {
    const answers = await retryUntilAborted(() => recover(store, attempts, 'shutdown', events), budget);
    recovered += answers.filter(isRecovered).length;
    attempts = attempts.filter((_, index) => answers[index] === 'locked');

    if (attempts.length > 0 && budget.aborted) {
      throw new Error(`${attempts.length} of the interrupted jobs are locked by an open transaction`);
    }
    if (attempts.length > 0) {
      await sleep(lockedDelayMs, budget);
    }
  }

  return recovered;
}

/** Ends attempts that no executor is running any more, and applies each job's `onInterrupt` policy. */
export async function recover(
  store: Pick<JobStore, 'recover'>,
  attempts: ReadonlyArray<AttemptRef & EventAttempt>,
  reason: FailureReason,
  events: EventStream,
): Promise<RecoverAnswer[]> {
  if (attempts.length === 0) {
    return [];
  }

  const answers = await store.recover(attempts, { requeue: 'declared', reason });
  for (const [index, answer] of answers.entries()) {
    if (answer === 'attempt_missing') {
      events.emit({ event: 'attempt_missing', ...eventAttempt(attempts[index]!) });
    } else if (isRecovered(answer)) {
      emitRecovered(events, { attempt: attempts[index]!, state: answer }, reason);
    }
  }

  return answers;
}

function emitRecovered(
  events: EventStream,
  { attempt, state }: { readonly attempt: EventAttempt; readonly state: Recovered['state'] },
  failureReason: FailureReason,
): void {
  if (events.hears(state)) {
    // If a cancel was requested first, it is the reason why the job ended.
    const reason = state === 'cancelled' ? 'cancel_requested' : failureReason;
    events.emit({ event: 'attempt_recovered', ...eventAttempt(attempt), state, failureReason: reason });
  }
}

/** Returns claimed attempts whose handlers never started to the queue. */
export async function release(
  store: Pick<JobStore, 'release'>,
  attempts: ReadonlyArray<AttemptRef & EventAttempt>,
  events: EventStream,
): Promise<void> {
  if (attempts.length === 0) {
    return;
  }

  const answers = await store.release(attempts);
  if (events.isHeard) {
    attempts
      .filter((_, index) => answers[index] === 'released' || answers[index] === 'cancelled')
      .forEach(attempt => events.emit({ event: 'attempt_released', ...eventAttempt(attempt) }));
  }
}
