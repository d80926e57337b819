import type { JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import type { DoneBy } from '../contracts/audit-queries.ts';
import {
  RepairMismatchError,
  type StoreCancelAnswer,
  type Conditional,
  type Deferral,
  type DeferredJob,
  type Descendants,
  type FamilyReturn,
  type MarkSucceededAnswer,
  type Repair,
  type RepairAnswer,
  type RescheduleAnswer,
  type Resurrection,
  type RetryAnswer,
  type RunNowAnswer,
} from '../contracts/operator-actions.ts';
import { onlyIfMatching } from '../internal-api/keys.ts';
import type { Redo } from '../contracts/step-store.ts';
import type { CancelledBy } from '../job/calling-attempt.ts';
import { compensationRefusal } from '../job/cancel-job.ts';
import { isRealKey, limitKeysOf } from '../job/limit.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import { isFinished } from '../job/states.ts';
import { noteOf, type AuditNote } from '../rules/audit-note.ts';
import { hasAttemptsLeft } from './executor-transitions.ts';
import {
  enter,
  noProgress,
  withoutWait,
  type JobPatch,
  type JobRecord,
  type Transition,
  type TransitionContext,
} from './transition.ts';

/**
 * A change to a job that an operator asks for, with the options of the call. A store checks that the job matches the
 * filter `onlyIf`, applies the result of `decide` and, if the job changes, writes the audit entry, queues or cancels
 * the children that wait for the job, and notifies executors.
 */
export interface OperatorAction<Result> {
  readonly options: DoneBy & Conditional & Redo & CancelledBy;
  /** Whether `decide` reads the optional fields of its context, so that the store must load them. */
  readonly isRequeue?: boolean;
  readonly decide: (job: JobRecord, context: TransitionContext) => Transition<Result>;
  auditNote(this: void, job: JobKey, result: Result): AuditNote;
}

/** Cancels a job that could still run or be retried, or stores a cancel request on a running one. The first request is kept. */
export function cancel(
  options: { readonly reason?: string | null } & DoneBy & Conditional & CancelledBy,
): OperatorAction<StoreCancelAnswer> {
  return {
    options,
    decide(job, { now }) {
      const request = { cancelRequestedAt: now, cancelReason: options.reason ?? null, ...changedBy(options) };
      if (job.state === 'failed' || job.state === 'interrupted') {
        // It keeps its reason, so that a repeated cancel doesn't claim that the work was prevented.
        return { result: 'withdrawn', job: { ...enter('cancelled', now), ...request } };
      }
      if (isCancelledByParent(job)) {
        // With its old reason, a retry of the parent would bring it back.
        return { result: 'cancelled', job: { ...request, failureReason: 'cancel_requested' } };
      }
      if (isFinished(job.state)) {
        // A bulk call must not count a job that another call has cancelled.
        const isRepeated = job.failureReason === 'cancel_requested' && options.onlyIf === undefined;
        return { result: job.state === 'cancelled' && isRepeated ? 'cancelled' : 'finished' };
      }
      if (job.state === 'running') {
        return { result: 'requested', ...(job.cancelRequestedAt === null && { job: request }) };
      }

      return {
        result: 'cancelled',
        job: { ...enter('cancelled', now), ...request, failureReason: 'cancel_requested' },
      };
    },
    auditNote: (job, result) =>
      noteOf('cancel', job, result === 'withdrawn' ? 'cancelled' : result, { reason: options.reason }),
  };
}

/** Makes a queued job due now. A job that is already due keeps its position in the queue. */
export function runNow(options: DoneBy & Conditional): OperatorAction<RunNowAnswer> {
  return {
    options,
    decide: (job, { now }) =>
      job.state === 'queued'
        ? { result: 'due', job: { nextRunAt: Math.min(job.nextRunAt, now), ...changedBy(options) } }
        : { result: 'not_queued' },
    auditNote: (job, result) => noteOf('run_now', job, result),
  };
}

/**
 * Changes the due time of a queued or awaiting job, which keeps what is left of its retry lifetime. A time in the past
 * means now, so that a job can't overtake those that are already due.
 */
export function reschedule(options: { readonly at: Micros } & DoneBy): OperatorAction<RescheduleAnswer> {
  return {
    options,
    decide(job, { now }) {
      if (job.state !== 'queued' && job.state !== 'awaiting') {
        return { result: 'not_waiting' };
      }

      const { nextRunAt, retryUntil } = job.state === 'awaiting' ? withoutWait(job, now) : job;
      const shift = Math.max(options.at, now) - Math.max(nextRunAt, now);
      const times = {
        nextRunAt: options.at > now ? options.at : Math.min(nextRunAt, now),
        retryUntil: retryUntil === null ? null : retryUntil + shift,
      };
      return { result: 'rescheduled', job: { ...times, ...changedBy(options) } };
    },
    auditNote: (job, result) => noteOf('repair', job, result, options),
  };
}

/** Changes the payload, priority or queue of a queued or awaiting job. */
export function repair(options: Repair): OperatorAction<RepairAnswer> {
  return {
    options,
    decide(job, { now }) {
      refuseForeignRepair(job, options.repair);
      // A new payload ends the wait of a refused one.
      const isRefused = job.failureReason === 'payload_invalid' && options.repair !== undefined;
      const due = isRefused && { failureReason: null, lastError: null, nextRunAt: Math.min(job.nextRunAt, now) };

      return job.state === 'queued' || job.state === 'awaiting'
        ? { result: 'repaired', job: { ...repaired(job, options), ...due, ...changedBy(options) } }
        : { result: 'not_waiting' };
    },
    auditNote: (job, result) => noteOf('repair', job, result, options),
  };
}

/** Marks a failed or interrupted job as succeeded. Its attempts and its last error are kept as history. */
export function markSucceeded(
  options: { readonly resultRef: string | null } & DoneBy & Conditional,
): OperatorAction<'marked' | MarkSucceededAnswer> {
  return {
    options,
    decide({ state }, { now }) {
      if (state === 'succeeded' || state === 'cancelled') {
        return { result: state };
      }
      if (!isFinished(state)) {
        return { result: 'not_finished' };
      }

      const outcome = { resultRef: options.resultRef, failureReason: null, finishedAt: now };
      return { result: 'marked', job: { state: 'succeeded', ...outcome, ...changedBy(options) } };
    },
    auditNote: job => noteOf('mark_succeeded', job, 'succeeded', options),
  };
}

/** `children` only appears in the audit entry: it says that the call includes the job's descendants. */
export type RequeueOptions = FamilyReturn & Conditional & Redo & Deferral & { readonly children?: true };

/**
 * Requeues a finished job with its remaining attempts (retry, `rest`) or with a full set (resurrect, `fresh`), and
 * clears the outcome of its last run. It becomes `awaiting` if a parent may still succeed, and stays unchanged if a
 * parent failed, was cancelled or was deleted, or if another job holds its `dedupe` key. After its `onCancel`, it
 * needs `redo`.
 */
export function requeue(options: RequeueOptions): OperatorAction<RetryAnswer> {
  return {
    options,
    isRequeue: true,
    decide(job, context) {
      const refusal =
        context.compensation && compensationRefusal(job, context.compensation, options.redo !== undefined);
      if (refusal) {
        // A bulk call skips the job, as it does one that no longer matches its filter.
        if (options.onlyIf !== undefined && !(onlyIfMatching in options)) return { result: 'not_found' };
        throw refusal;
      }
      if (options.budget === 'rest') {
        return requeued(job, context, options, { nextRunAt: options.at ?? context.now });
      }

      refuseForeignRepair(job, options.repair);
      return requeued(job, context, options, { nextRunAt: context.now, ...repaired(job, options) });
    },
    auditNote: (job, result) => noteOf(options.budget === 'rest' ? 'retry' : 'resurrect', job, result, options),
  };
}

/**
 * Requeues a descendant of a requeued job, if a parent's outcome had cancelled it. The time spent cancelled counts
 * neither as queue delay nor against the retry deadline.
 */
export function requeueDescendant({
  budget,
  actor,
  callId,
  keyedUntil = Infinity,
}: FamilyReturn & Deferral): OperatorAction<RetryAnswer | DeferredJob | null> {
  const options = { budget, actor, callId, children: true } as const;
  const action = requeue(options);

  return {
    ...action,
    decide(job, context) {
      const { scope, id, createdAt, limitKey } = job;
      if (!isCancelledByParent(job)) return { result: null };

      return isRealKey(limitKey) && createdAt > keyedUntil
        ? { result: { scope, id, createdAt, limitKey } }
        : requeued(job, context, options, withoutWait(job, context.now));
    },
    auditNote: (job, result) => action.auditNote(job, result as RetryAnswer),
  };
}

/** Collects the results of `requeueDescendant`. */
export class DescendantList {
  readonly #children: Array<Descendants['children'][number]> = [];
  readonly #deferred: DeferredJob[] = [];

  get answer(): Descendants {
    return { children: this.#children, ...(this.#deferred.length > 0 && { deferred: this.#deferred }) };
  }

  /** @returns whether the job was requeued, so that its own children can follow */
  add({ scope, id }: JobKey, result: RetryAnswer | DeferredJob | null): boolean {
    const isRequeued = result === 'queued' || result === 'awaiting';
    if (isRequeued) this.#children.push({ scope, id, state: result });
    else if (typeof result === 'object' && result !== null) this.#deferred.push(result);

    return isRequeued;
  }
}

/** Excludes jobs that were cancelled explicitly, which have a different failure reason. */
export function isCancelledByParent({ state, failureReason }: JobRecord): boolean {
  return state === 'cancelled' && failureReason === 'cancelled_by_parent';
}

/** Whether a job's descendants are requeued only if the job itself is: true with a repaired payload or `onlyIf`. */
export function needsRootRequeued(options: RequeueOptions): boolean {
  return 'repair' in options || options.onlyIf !== undefined;
}

function requeued(
  job: JobRecord,
  { parents, dedupeKey }: TransitionContext,
  options: FamilyReturn,
  changes: JobPatch,
): Transition<RetryAnswer> {
  if (job.state === 'succeeded') {
    return { result: 'succeeded' };
  }
  if (!isFinished(job.state)) {
    return { result: 'not_finished' };
  }
  if (options.budget === 'rest' && !hasAttemptsLeft(job)) {
    return { result: 'no_starts_left' };
  }
  if (parents === 'dead') {
    return { result: 'parents_not_succeeded' };
  }
  // An interrupted job may hold an ordered key, behind which its duplicate waits.
  if (dedupeKey?.isHeld && !(job.state === 'interrupted' && isRealKey(job.limitKey))) {
    return { result: 'duplicate' };
  }

  const state = parents === 'ready' ? 'queued' : 'awaiting';
  const budget = options.budget === 'fresh' && freshBudget(job);
  const key = dedupeKey?.isHeld === false && { heldKey: dedupeKey.hash };
  return { result: state, job: { state, ...changes, ...budget, ...key, ...noOutcome, ...changedBy(options) } };
}

function freshBudget({ attemptCount, maxAttempts }: JobRecord): JobPatch {
  return { attemptLimit: attemptCount + maxAttempts, failureCount: 0, retryUntil: null };
}

const noOutcome: JobPatch = {
  ...noProgress,
  lastError: null,
  failureReason: null,
  cancelRequestedAt: null,
  cancelReason: null,
  resultRef: null,
  finishedAt: null,
};

/**
 * Keeps the original queue in `initialQueue`, because a repeated submission of the same id must match the queue that
 * was submitted.
 */
function repaired(job: JobRecord, { repair, priority, queue }: Repair): JobPatch {
  return {
    ...(repair !== undefined && { payloadOverride: repair.payload, ...limitKeysOf(repair) }),
    ...(repair?.converts && { name: repair.name, version: repair.version }),
    ...(repair?.converts?.dedupe && { dedupe: repair.converts.dedupe }),
    ...(priority !== undefined && { priority }),
    ...(queue !== undefined && { queue, initialQueue: job.initialQueue ?? job.queue }),
  };
}

function changedBy({ actor }: DoneBy): JobPatch {
  return { changedBy: actor ?? null };
}

/**
 * Validates a repair before a store applies it.
 *
 * @throws RepairMismatchError if an operator's replacement payload is for another definition or version than the job
 */
export function refuseForeignRepair(
  job: Pick<JobSnapshot, 'scope' | 'id' | 'name' | 'version'> & {
    readonly state?: string;
    readonly attemptCount?: number;
  },
  repair: Resurrection['repair'],
): void {
  // An attempt since the job was read may have stored steps. A running job isn't changed anyway.
  const isUnchanged = job.state === 'running' || job.attemptCount === repair?.converts?.attemptCount;
  if (isUnchanged && repair?.converts?.name === job.name && repair.converts.version === job.version) return;

  if (repair !== undefined && (repair.name !== job.name || repair.version !== job.version)) {
    throw new RepairMismatchError({ scope: job.scope, id: job.id }, job, repair);
  }
}
