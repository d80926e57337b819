import type { CreationClock, Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { AttemptRef, Settlement } from '../../core/contracts/attempt.ts';
import type { ExpiredJob, LaneExpiry } from '../../core/contracts/expiry.ts';
import type { NotEnded, RecoverAnswer, Recovery, ReleaseAnswer } from '../../core/contracts/job-store.ts';
import type { Descendants, FamilyAnswer } from '../../core/contracts/operator-actions.ts';
import type { Redo } from '../../core/contracts/step-store.ts';
import { isRequeued } from '../../core/events/event-stream.ts';
import type { CancelledBy } from '../../core/job/calling-attempt.ts';
import {
  cancelJobIdIn,
  cancellationOf,
  cancelRow,
  cancelRows,
  type CancelJobOptions,
  type Compensation,
} from '../../core/job/cancel-job.ts';
import { dedupeHashOf } from '../../core/job/dedupe.ts';
import type { JobFailure } from '../../core/job/failure-job.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import { isTooLate } from '../../core/job/expiry.ts';
import { isRedone } from '../../core/job/steps.ts';
import { whyNotEnded } from '../../core/rules/attempt-status.ts';
import {
  cancelJobLookup,
  failureJobLookup,
  recoveryUnder,
  storedCancelJob,
} from '../../core/rules/executor-metadata.ts';
import { creationTimeOf } from '../../core/rules/insert-rules.ts';
import {
  cancelsBegunJob,
  expire,
  failureOf,
  failureSubmission,
  isOwner,
  noAttemptsLeftError,
  recover,
  release,
  settle,
} from '../../core/transitions/executor-transitions.ts';
import {
  DescendantList,
  needsRootRequeued,
  requeue,
  requeueDescendant,
  type OperatorAction,
  type RequeueOptions,
} from '../../core/transitions/operator-actions.ts';
import type { JobPatch, Transition } from '../../core/transitions/transition.ts';
import { attemptKeyOf } from '../tables/table.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { newJob, type StoredJob } from '../tables/rows.ts';
import { attemptOf, attemptStatusOf } from './attempts.ts';
import { newestOfKeys } from './insert.ts';
import { matcherOf } from './search.ts';
import { mergeKeyOf, parentsStateOf, resolveChildren, wakeOwnersOf } from './continuations.ts';
import { byClaimOrder } from './claim.ts';

/** Applies an operator action (cancel, retry, …) to one job atomically, and notifies executors. */
export function runAction<Result>(
  database: MemoryDatabase,
  key: JobKey,
  action: OperatorAction<Result>,
  clock: CreationClock,
): Result | 'not_found' {
  return runActionOnAll(database, [key], action, clock)[0]!;
}

/** Like `runAction`. All jobs are changed before their dependents are, because they may depend on each other. */
export function runActionOnAll<Result>(
  database: MemoryDatabase,
  keys: readonly JobKey[],
  action: OperatorAction<Result>,
  clock: CreationClock,
): Array<Result | 'not_found'> {
  const running = keys.flatMap(key => database.jobs.get(key) ?? []).filter(({ state }) => state === 'running');
  const results = database.atomically(() => {
    const finished: StoredJob[] = [];
    const applied = keys.map(key => applyAction(database, key, action, clock, (_, job) => finished.push(job)));
    finished.forEach(job => afterFinish(database, job, clock.now()));

    return applied;
  });

  // The notification makes the job's executor check for a cancel request.
  for (const { scope, id } of running.filter(job => database.jobs.get(job) !== job)) {
    database.hints.send({ kind: 'cancel', key: { scope, id } });
  }
  return results;
}

/** Applies an operator action to one job, if it exists and matches `onlyIf`. Call it inside `atomically()`. */
function applyAction<Result>(
  database: MemoryDatabase,
  key: JobKey,
  { options, decide, auditNote }: OperatorAction<Result>,
  clock: CreationClock,
  onFinish = afterFinish,
): Result | 'not_found' {
  const stored = database.jobs.get(key);
  if (stored === undefined || !matcherOf(database, options.onlyIf ?? {})(stored)) {
    return 'not_found';
  }

  const now = clock.now();
  const compensation = compensationOf(database, stored);
  const hash = dedupeHashOf(stored);
  const dedupeKey = hash === null ? undefined : { hash, isHeld: database.jobs.holderOf(hash) !== undefined };
  const transition = decide(stored, { now, parents: parentsStateOf(database, stored), compensation, dedupeKey });
  const { result, job } = withFailureJob(database, stored, transition, clock);
  if (job !== undefined) {
    writeJob(database, stored, job, now, onFinish);
    redoSteps(database, key, options, now);
    if (job.cancelRequestedAt) recordCancel(database, key, options, now);
    database.audit.note(options, auditNote(stored, result), now);
  }
  return result;
}

function recordCancel({ steps }: MemoryDatabase, key: JobKey, { canceller }: CancelledBy, now: Micros): void {
  if (steps.of(key).some(({ kind }) => kind === 'batch')) {
    steps.put(key, { ...cancelRow(cancelRows.cancelled, canceller ?? null), createdAt: now, updatedAt: now });
  }
}

function compensationOf({ jobs, steps }: MemoryDatabase, job: StoredJob): Compensation | undefined {
  const id = job.state === 'cancelled' ? cancelJobIdIn(steps.get(job, cancelRows.enqueued)?.value) : undefined;
  return id === undefined ? undefined : { id, state: jobs.get({ scope: job.scope, id })?.state };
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
function endAttempt<Result>(
  database: MemoryDatabase,
  ref: AttemptRef,
  decide: (job: StoredJob) => Transition<Result>,
  now: Micros,
): Result | NotEnded {
  return applyFenced(database, ref, decide, now) ?? whyNotEnded(ref, attemptStatusOf(database, ref));
}

/** Undoes a claim whose handler never started. */
export function releaseAttempt(
  database: MemoryDatabase,
  ref: AttemptRef,
  now: Micros,
  clock: CreationClock,
): ReleaseAnswer {
  return endAttempt(database, ref, job => withFailureJob(database, job, release(job, now), clock), now);
}

/** Ends an attempt whose executor is gone. */
export function recoverAttempt(
  database: MemoryDatabase,
  ref: AttemptRef,
  how: Recovery,
  now: Micros,
  clock: CreationClock,
): RecoverAnswer {
  const decide = (job: StoredJob) => {
    const recovery = recoveryUnder(database.executors.get(job.executorId!)?.metadata, how)(job);
    return withFailureJob(database, job, recover(job, recovery, now), clock);
  };

  return endAttempt(database, ref, decide, now);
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

/** Implements `ExpiringStore.expireLane`. Call it inside `atomically()`. */
export function expireLane(
  database: MemoryDatabase,
  { executorId, lane, expiry, limit }: LaneExpiry,
  now: Micros,
  clock: CreationClock,
): ExpiredJob[] {
  const late = database.jobs
    .inState('queued')
    .filter(job => (['queue', 'name', 'version', 'priority'] as const).every(field => job[field] === lane[field]))
    .filter(job => isTooLate(job, expiry, now))
    .sort(byClaimOrder)
    .slice(0, limit);

  return late.map(stored => {
    const { job } = withFailureJob(database, { ...stored, executorId }, expire(stored, expiry, now), clock);
    writeJob(database, stored, job!, now);
    return { scope: stored.scope, id: stored.id, dueAt: stored.nextRunAt };
  });
}

function writeJob(
  database: MemoryDatabase,
  stored: StoredJob,
  patch: JobPatch,
  now: Micros,
  onFinish = afterFinish,
): void {
  if (isFinished(database.jobs.update(stored, patch).state)) {
    onFinish(database, stored, now);
  }
}

function afterFinish(database: MemoryDatabase, stored: StoredJob, now: Micros): void {
  mergeKeyOf(database, stored, now);
  resolveChildren(database, stored, now);
  wakeOwnersOf(database, stored, now);
}

/**
 * Inserts the `onFailure` job if the transition makes a job `failed` or `interrupted`, and the `onCancel` job if it
 * cancels one that has begun. Call it in the `atomically()` that applies the transition.
 *
 * @returns the transition
 */
function withFailureJob<Result>(
  database: MemoryDatabase,
  job: StoredJob,
  transition: Transition<Result>,
  clock: CreationClock,
): Transition<Result> {
  const failure = failureOf(job, transition);
  const options = failure && failureJobLookup([database.executors.get(job.executorId!)?.metadata])(job);
  if (failure && options) {
    insertFailureJob(database, job, options, failure, clock);
  }

  const cancelJob = cancelsBegunJob(job.attemptCount, transition) && declaredCancelJob(database, job);
  if (cancelJob) {
    const { id, createdAt } = insertFailureJob(database, job, cancelJob, cancellationOf(job), clock);
    database.steps.put(job, { ...cancelRow(cancelRows.enqueued, id), createdAt, updatedAt: createdAt });
  }
  return transition;
}

/**
 * Returns the `onCancel` job that the workflow has stored with its steps. A workflow that last ran before its
 * definition had `onCancel` has stored none, so it gets the one that the active executors declare.
 */
function declaredCancelJob({ steps, executors }: MemoryDatabase, job: StoredJob): CancelJobOptions | null {
  const active = executors.all().filter(({ state }) => state === 'active');
  const stored = storedCancelJob(steps.get(job, cancelRows.declared)?.value);
  return stored ?? cancelJobLookup(active.map(({ metadata }) => metadata))(job);
}

function insertFailureJob(
  database: MemoryDatabase,
  original: StoredJob,
  options: CancelJobOptions,
  failure: JobFailure,
  clock: CreationClock,
): StoredJob {
  const proposed = clock.next();
  const submission = failureSubmission(options, original, failure, proposed);
  const createdAt = creationTimeOf(submission, proposed, newestOfKeys(database, [submission]));
  const job = {
    ...newJob(submission, { now: clock.now(), createdAt }, null),
    payload: original.payloadOverride ?? original.payload,
    metadata: original.metadata,
    ...(original.subject !== undefined && { subject: original.subject }),
    trace: original.trace,
    failure,
  };
  database.jobs.insert(job);

  return job;
}

/**
 * Requeues a job and the descendants that were cancelled because of it. Requeuing a child is tried each time one of its
 * parents is requeued.
 */
export function requeueWithDescendants(
  database: MemoryDatabase,
  key: JobKey,
  options: RequeueOptions,
  clock: CreationClock,
): FamilyAnswer {
  const answer = applyAction(database, key, requeue({ ...options, children: true }), clock);
  if (needsRootRequeued(options) && !isRequeued(answer)) {
    return { answer, children: [] };
  }

  return { answer, ...requeueDescendants(database, database.jobs.childrenOf(key), options, clock) };
}

export function requeueDescendants(
  database: MemoryDatabase,
  children: readonly JobKey[],
  options: RequeueOptions,
  clock: CreationClock,
): Descendants {
  const action = requeueDescendant(options);
  const found = new DescendantList();
  const generations = [children];
  // An array iterator also visits elements that are appended during the loop.
  for (const keys of generations) {
    for (const key of keys) {
      if (found.add(key, applyAction(database, key, action, clock))) generations.push(database.jobs.childrenOf(key));
    }
  }

  return found.answer;
}

/** Implements `Redo`. Call it inside `atomically()`. */
function redoSteps({ steps }: MemoryDatabase, key: JobKey, { redo }: Redo, now: Micros): void {
  if (redo === undefined) {
    return;
  }

  for (const step of steps.of(key).filter(({ name }) => isRedone(name, redo) || name === cancelRows.enqueued)) {
    if (step.kind === 'batch') {
      steps.put(key, { ...step, state: 'open', value: null, deadline: null, updatedAt: now });
    } else {
      steps.delete(key, step.name);
    }
  }
}
