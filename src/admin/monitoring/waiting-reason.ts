import type {
  AwaitedParent,
  BoundedCount,
  ExecutorProblem,
  ExecutorSnapshot,
} from '../../core/contracts/job-queries.ts';
import type { QueueSettings } from '../../core/contracts/queue-store.ts';
import { isAtMost, isCrash, suspicionOf } from '../../core/rules/claim-rules.ts';
import { serves } from '../../core/monitoring/unserved-jobs.ts';
import type { FailureReason, JobState } from '../../core/job/states.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { microsOf, type Micros } from '../../core/basics/clock.ts';
import type { KeyReason } from '../limits/key-reader.ts';
import type { AwaitedStep } from '../steps.ts';

/**
 * Why a job isn't running, with details. If several reasons apply, the first in this order is reported. Later versions
 * may add reasons for jobs that use a new feature.
 */
export type WaitingReason =
  | { readonly reason: 'not_found' }
  /** It is running or has finished. */
  | {
      readonly reason: 'not_waiting';
      readonly state: Exclude<JobState, 'awaiting' | 'queued'>;
      /** Only while it is running although it was cancelled: its handler hasn't ended yet. */
      readonly cancelRequestedAt?: Date;
      /** Only for a cancelled workflow: the job that its `onCancel` has enqueued. */
      readonly cancelJobId?: string;
    }
  /** It waits for these jobs, which haven't succeeded. */
  | { readonly reason: 'parents'; readonly parents: readonly AwaitedParent[] }
  /** The job `holderId` has its `dedupe` key. It is queued when that job has finished. */
  | { readonly reason: 'dedupe'; readonly holderId: string }
  /** It is delayed, was snoozed, is suspended in the wait `step`, or waits for the next of `retriedStep`'s own attempts. */
  | {
      readonly reason: 'due_later';
      readonly dueAt: Date;
      readonly step?: AwaitedStep;
      readonly retriedStep?: string;
      /** Present if its stored steps or its payload don't fit the deployed code. It is tried again at `dueAt`. */
      readonly problem?: 'workflow_unknown' | 'payload_refused';
    }
  /** Its last attempt failed, and it is retried at `dueAt`. */
  | { readonly reason: 'waits_for_retry'; readonly dueAt: Date; readonly failureReason: FailureReason }
  /** Its queue is paused. `changedBy` and `changedAt` describe the queue's last change, usually the pause. */
  | {
      readonly reason: 'queue_paused';
      readonly queue: string;
      readonly changedBy: string | null;
      readonly changedAt: Date;
    }
  | Extract<KeyReason, { reason: 'key_paused' }>
  | NotServed
  | Exclude<KeyReason, { reason: 'key_paused' }>
  /** Its queue has reached its concurrency limit. */
  | {
      readonly reason: 'cap_reached';
      readonly queue: string;
      readonly maxRunning: number;
      readonly running: number;
    }
  /**
   * At least `count` due jobs are ahead of it. Jobs of other queues with a concurrency limit aren't counted, nor are
   * those of other limit keys, because keys take turns.
   */
  | ({ readonly reason: 'others_first' } & BoundedCount & Hindrances)
  /**
   * No executor that handles it has a free concurrency slot, and either it is next or all of them report that their
   * slots are stuck (`slots_stalled`).
   */
  | ({ readonly reason: 'executors_busy'; readonly executors: number; readonly running: number } & Hindrances)
  /** It is next, and an executor has a free slot. */
  | ({ readonly reason: 'about_to_start' } & Hindrances);

/** What may keep a due job from starting in its turn. Each field is absent unless it applies. */
// An alias, which users' declaration files can inline. An interface would have to be public.
export type Hindrances = {
  /** The problems of its executors that keep them from starting jobs, such as `claim_failed`; one for each code. */
  readonly problems?: readonly ExecutorProblem[];
  /**
   * Its process died during its previous attempt, and either it was interrupted before or it has only one attempt left.
   * It may be what crashes the process, so each process runs such jobs one at a time.
   */
  readonly isCrashSuspect?: true;
};

/** No active executor handles the job. */
export interface NotServed {
  readonly reason: 'not_served';
  /**
   * What is missing. `executor`: none is active. `definition`: none has a handler for this name and version. `queue`:
   * none takes jobs from this queue. `both`: some have the handler and others take the queue, but none does both.
   */
  readonly missing: 'executor' | 'definition' | 'queue' | 'both';
  /** Executors that handled such jobs until their lease expired. Their processes have probably died. */
  readonly lapsed: ReadonlyArray<Pick<ExecutorSnapshot, 'id' | 'name' | 'host'>>;
}

export interface WaitingFacts {
  /** The parents that haven't succeeded. */
  readonly parents: readonly AwaitedParent[];
  /** The job that has the `dedupe` key that this one awaits. */
  readonly holderId?: string | undefined;
  /** Undefined if the queue has the default settings. */
  readonly settings: QueueSettings | undefined;
  /** The number of running jobs in the queue; counted only if it has a concurrency limit. */
  readonly running: number;
  /** What its limit key holds it back for, if anything. */
  readonly byKey?: KeyReason | null;
  /** The active executors. */
  readonly executors: readonly ExecutorSnapshot[];
  readonly now: Micros;
}

/** Returns the reason that blocks a job regardless of the backlog; null if it only waits for its turn. */
export function blockingReason(
  job: JobSnapshot,
  { parents, holderId, settings, running, byKey, executors, now }: WaitingFacts,
): WaitingReason | null {
  if (holderId !== undefined) {
    return { reason: 'dedupe', holderId };
  }
  if (job.state === 'awaiting') {
    // If all parents have succeeded, or its key is free, the job is about to be queued.
    return parents.length > 0 ? { reason: 'parents', parents } : { reason: 'about_to_start' };
  }
  if (job.state !== 'queued') {
    const { state, cancelRequestedAt } = job;
    return { reason: 'not_waiting', state, ...(state === 'running' && cancelRequestedAt && { cancelRequestedAt }) };
  }

  if (microsOf(job.nextRunAt) > now) {
    const { nextRunAt: dueAt, failureReason } = job;
    if (failureReason === 'payload_invalid') return { reason: 'due_later', dueAt, problem: 'payload_refused' };

    return failureReason === null
      ? { reason: 'due_later', dueAt }
      : { reason: 'waits_for_retry', dueAt, failureReason };
  }
  if (settings?.isPaused) {
    const { changedBy, updatedAt: changedAt } = settings;
    return { reason: 'queue_paused', queue: job.queue, changedBy, changedAt };
  }
  if (byKey?.reason !== 'key_paused' && executorsFor(job, executors, now).length === 0) {
    return notServed(job, executors, now);
  }
  if (byKey) {
    return byKey;
  }

  const maxRunning = settings?.maxRunning ?? Infinity;
  return running >= maxRunning ? { reason: 'cap_reached', queue: job.queue, maxRunning, running } : null;
}

/**
 * Returns the waiting reason of a job that nothing blocks, from the jobs ahead of it and its executors' load.
 *
 * @param runningInQueue needed only if a candidate has a concurrency per queue
 */
export function queuePositionReason(
  job: JobSnapshot,
  before: BoundedCount,
  candidates: readonly ExecutorSnapshot[],
  runningInQueue = 0,
): WaitingReason {
  const hindrances = hindrancesFor(job, candidates);
  const areStalled = candidates.every(({ problems }) => problems?.some(problem => isStallOf(job, problem)));
  if (before.count > 0 && !areStalled) {
    return { reason: 'others_first', ...before, ...hindrances };
  }

  return areStalled || areFull(job, candidates, runningInQueue)
    ? {
        reason: 'executors_busy',
        executors: candidates.length,
        running: candidates.reduce((sum, { running }) => sum + running, 0),
        ...hindrances,
      }
    : { reason: 'about_to_start', ...hindrances };
}

function areFull({ queue }: JobSnapshot, candidates: readonly ExecutorSnapshot[], runningInQueue: number): boolean {
  const sharing = candidates.filter(({ queueConcurrency }) => queueConcurrency === undefined);
  const ownSlots = candidates.reduce((sum, { queueConcurrency }) => sum + (queueConcurrency?.[queue] ?? 0), 0);

  return (
    runningInQueue >= ownSlots &&
    sharing.every(({ concurrency, running }) => concurrency !== null && running >= concurrency)
  );
}

/** If only the slots of certain queues are stalled, the problem's message names them. */
function isStallOf({ queue }: JobSnapshot, { code, message }: ExecutorProblem): boolean {
  return code === 'slots_stalled' && (!message.includes('queue "') || message.includes(`queue "${queue}"`));
}

function hindrancesFor(job: JobSnapshot, candidates: readonly ExecutorSnapshot[]): Hindrances {
  const hinders = ({ code, message }: ExecutorProblem) =>
    ['cancel_ignored', 'claim_failed'].includes(code) ||
    isStallOf(job, { code, message }) ||
    (code === 'definition_suspended' && message.includes(` ${job.name}@${job.version}`));
  const reported = candidates.flatMap(({ problems = [] }) => problems.filter(hinders));
  const problems = [...new Map(reported.map(problem => [problem.code, problem])).values()];
  const suspicion = suspicionOf({ ...job, isAfterCrash: isCrash(job.failureReason) });

  return {
    ...(problems.length > 0 && { problems }),
    ...(!isAtMost(suspicion, 'crashed_once') && { isCrashSuspect: true }),
  };
}

/**
 * Returns a predicate for the lanes (combinations of queue and definition) whose more urgent due jobs are certain to
 * start before this job. All of the job's executors must handle the lane, and it must not be in another queue that is
 * paused, has a concurrency limit, or has its own slots in one of these executors.
 */
export function lanesAheadOf(
  job: Pick<JobSnapshot, 'queue'>,
  candidates: readonly ExecutorSnapshot[],
  settings: readonly QueueSettings[],
): (lane: Pick<JobSnapshot, 'queue' | 'name' | 'version'>) => boolean {
  const heldBack = settings.filter(
    ({ name, isPaused, maxRunning }) => name !== job.queue && (isPaused || maxRunning !== null),
  );

  const hasOwnSlots = candidates.some(({ queueConcurrency }) => queueConcurrency !== undefined);

  return lane =>
    (!hasOwnSlots || lane.queue === job.queue) &&
    candidates.every(candidate => serves(candidate, lane)) &&
    !heldBack.some(({ name }) => name === lane.queue);
}

/** Returns the executors that handle a job, except those whose lease has expired, even if not yet declared dead. */
export function executorsFor(
  job: Pick<JobSnapshot, 'queue' | 'name' | 'version'>,
  executors: readonly ExecutorSnapshot[],
  now: Micros,
): ExecutorSnapshot[] {
  return executors.filter(executor => isAlive(executor, now) && serves(executor, job));
}

function notServed(job: JobSnapshot, executors: readonly ExecutorSnapshot[], now: Micros): NotServed {
  const alive = executors.filter(executor => isAlive(executor, now));
  const hasDefinition = alive.some(({ definitions }) => serves({ definitions, queues: null }, job));
  const hasQueue = alive.some(({ queues }) => serves({ definitions: null, queues }, job));

  return {
    reason: 'not_served',
    missing: alive.length === 0 ? 'executor' : !hasDefinition ? 'definition' : !hasQueue ? 'queue' : 'both',
    lapsed: executors
      .filter(executor => !isAlive(executor, now) && serves(executor, job))
      .map(({ id, name, host }) => ({ id, name, host })),
  };
}

function isAlive({ leaseUntil }: ExecutorSnapshot, now: Micros): boolean {
  return leaseUntil === null || microsOf(leaseUntil) > now;
}
