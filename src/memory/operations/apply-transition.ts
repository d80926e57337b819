import type { CreationClock, Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { AttemptRef, Settlement } from '../../core/contracts/attempt.ts';
import type { NotEnded, RecoverAnswer, Recovery } from '../../core/contracts/job-store.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import { whyNotEnded } from '../../core/stores/attempt-status.ts';
import { isOwner, noAttemptsLeftError, recover, settle } from '../../core/transitions/executor-transitions.ts';
import type { OperatorAction } from '../../core/transitions/operator-actions.ts';
import type { JobPatch, Transition } from '../../core/transitions/transition.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { attemptOf, attemptStatusOf } from './attempt-status-of.ts';
import { matcherOf } from './matcher-of.ts';
import { mergeKeyOf } from './merge-key.ts';
import { redoSteps } from './redo-steps.ts';
import { parentsStateOf, resolveChildren } from './resolve-jobs.ts';
import { wakeOwnersOf } from './wake-jobs.ts';
import { withFailureJob } from './with-failure-job.ts';

/** Applies an operator action (cancel, retry, …) to one job atomically, and notifies executors. */
export function runAction<Result>(
  database: MemoryDatabase,
  key: JobKey,
  action: OperatorAction<Result>,
  now: Micros,
): Result | 'not_found' {
  const before = database.jobs.get(key);
  const result = database.atomically(() => applyAction(database, key, action, now));

  // The notification makes the job's executor check for a cancel request.
  if (before?.state === 'running' && database.jobs.get(key) !== before) {
    database.hints.send({ kind: 'cancel', key: { scope: key.scope, id: key.id } });
  }
  return result;
}

/** Applies an operator action to one job, if it exists and matches `onlyIf`. Call it inside `atomically()`. */
export function applyAction<Result>(
  database: MemoryDatabase,
  key: JobKey,
  { options, decide, auditNote }: OperatorAction<Result>,
  now: Micros,
): Result | 'not_found' {
  const stored = database.jobs.get(key);
  if (stored === undefined || !matcherOf(database, options.onlyIf ?? {})(stored)) {
    return 'not_found';
  }

  const { result, job } = decide(stored, { now, parents: parentsStateOf(database, stored) });
  if (job !== undefined) {
    writeJob(database, stored, job, now);
    redoSteps(database, key, options, now);
    database.audit.note(options, auditNote(stored, result), now);
  }
  return result;
}

/**
 * Applies a state transition of a running attempt, after checking its fencing token.
 *
 * @returns null if the attempt has ended or the job no longer has its token
 */
export function applyFenced<Result>(
  database: MemoryDatabase,
  ref: AttemptRef,
  decide: (job: StoredJob) => Transition<Result>,
  now: Micros,
): Result | null {
  const stored = database.jobs.get(ref);
  const running = attemptOf(database, ref);
  if (stored === undefined || !isOwner(stored, ref) || running?.state !== 'running') {
    return null;
  }

  const { result, job, attempt } = decide(stored);
  if (attempt === 'delete') {
    database.deleteAttempt(ref);
  } else if (attempt !== undefined) {
    database.attempts.put(attemptKeyOf(ref), { ...running, ...attempt });
  }
  if (job !== undefined) {
    writeJob(database, stored, job, now);
  }
  return result;
}

/** Applies a transition that ends an attempt. @returns its result, or the reason why it wasn't applied */
export function endAttempt<Result>(
  database: MemoryDatabase,
  ref: AttemptRef,
  decide: (job: StoredJob) => Transition<Result>,
  now: Micros,
): Result | NotEnded {
  return applyFenced(database, ref, decide, now) ?? whyNotEnded(ref, attemptStatusOf(database, ref));
}

/** Ends an attempt whose executor is gone. */
export function recoverAttempt(
  database: MemoryDatabase,
  ref: AttemptRef,
  how: Recovery,
  now: Micros,
  clock: CreationClock,
): RecoverAnswer {
  return endAttempt(database, ref, job => withFailureJob(database, job, recover(job, how, now), clock), now);
}

/**
 * Stores an attempt's outcome. Deletes a job with `keep: 'nothing'` if its first attempt succeeded without a result.
 *
 * @returns null if the attempt doesn't own its job
 */
export function settleAttempt(
  database: MemoryDatabase,
  settlement: Settlement,
  now: Micros,
  clock: CreationClock,
): JobState | null {
  const decide = (job: StoredJob) => withFailureJob(database, job, settle(job, settlement, now), clock);
  const state = applyFenced(database, settlement, decide, now);
  if (state === 'no_attempts_left') {
    throw noAttemptsLeftError(settlement);
  }

  const job = state === 'succeeded' ? database.jobs.get(settlement) : undefined;
  if (job?.keep === 'nothing' && job.attemptCount === 1 && job.resultRef === null && job.result === undefined) {
    database.deleteJob(job);
  }
  return state;
}

function writeJob(database: MemoryDatabase, stored: StoredJob, patch: JobPatch, now: Micros): void {
  if (isFinished(database.jobs.update(stored, patch).state)) {
    mergeKeyOf(database, stored, now);
    resolveChildren(database, stored, now);
    wakeOwnersOf(database, stored, now);
  }
}
