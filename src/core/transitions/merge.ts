import type { JobKey } from '../basics/job-key.ts';
import { microsOf, microsOfMs, type Micros } from '../basics/clock.ts';
import { isMergeable, type Dedupe } from '../job/dedupe.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { FailureReason, JobState } from '../job/states.ts';
import type { Submission } from '../job/submission.ts';

/** What a waiting job takes over from a duplicate that it absorbs. */
export interface Urgency {
  readonly priority: number;
  readonly nextRunAt: Micros;
}

/** The fields of a job that a merge reads. */
export interface MergedJob extends JobKey, Urgency {
  readonly dedupe?: Dedupe | undefined;
  readonly state: JobState;
  readonly attemptCount: number;
  readonly failureReason: FailureReason | null;
  readonly revision: number;
  readonly createdAt: Micros;
  readonly retryUntil: Micros | null;
}

/** What a store does with the jobs of one `dedupe` key, atomically. */
export interface Merge<Job> {
  readonly survivor: Job;
  /** The survivor's new fields; absent if it stays as it is. If it is queued, it takes the key. */
  readonly patch?: Pick<MergedJob, 'createdAt' | 'nextRunAt' | 'retryUntil' | 'priority'> & {
    readonly state: 'queued' | 'awaiting';
  };
  /** In place of `patch` if the survivor is the holder. That job isn't locked, so this is void once it has started. */
  readonly raise?: Urgency | undefined;
  /** The awaiting jobs to delete. */
  readonly duplicates: readonly Job[];
  /** The holder, if it is deleted too. The merge is void if that job has changed since it was read. */
  readonly replacedHolder?: Job;
}

/**
 * Merges the jobs of one `dedupe` key that haven't started. The first survives, unless a later one has `replace`. The
 * survivor is queued only if no other job holds the key, so runs of a key never overlap. It gets the highest
 * priority of all, and the earliest due time of the jobs that it doesn't replace.
 *
 * @param awaiting the key's awaiting jobs, at least one
 * @param holder the job that has the key. Read it after `awaiting`: if it hasn't started by then, its run will see all
 *   that was committed with those jobs.
 */
export function mergeOf<Job extends MergedJob>(
  awaiting: readonly Job[],
  holder: Job | undefined,
  now: Micros,
): Merge<Job> {
  const inOrder = [...awaiting].sort(byCommitOrder);
  const replacement = inOrder.findLast(({ dedupe }) => dedupe?.replace);
  const isWaiting = holder?.state === 'queued' && holder.attemptCount === 0;
  // A holder whose payload was refused may never run, so it absorbs nothing.
  if (isWaiting && replacement === undefined && holder.failureReason !== 'payload_invalid') {
    return { survivor: holder, raise: raiseOf(holder, mostUrgent(inOrder), now), duplicates: inOrder };
  }

  // A holder with `while: 'active'` is never deleted, because it may have an explicit id or children.
  const replacedHolder = isWaiting && replacement !== undefined && isMergeable(holder) ? holder : undefined;
  const survivor = replacement ?? inOrder[0]!;
  const duplicates = inOrder.filter(job => job !== survivor);
  const { createdAt } = replacedHolder ?? inOrder[0]!;
  const { priority } = mostUrgent(inOrder.concat(replacedHolder ?? []));
  const absorbed = mostUrgent(inOrder.slice(inOrder.indexOf(survivor)));
  const dueAt = Math.min(cappedDueTime(survivor, createdAt), absorbed.nextRunAt);

  if (holder === undefined || replacedHolder !== undefined) {
    // The wait for the key isn't queue delay. A due replacement keeps the holder's place in the queue, or a key that
    // changes more often than the queue turns over would never run.
    const nextRunAt = dueAt > now ? dueAt : Math.min(replacedHolder?.nextRunAt ?? now, now);
    const retryUntil = shiftedDeadline(survivor, Math.max(dueAt, now));
    return {
      survivor,
      patch: { state: 'queued', createdAt, nextRunAt, retryUntil, priority },
      duplicates,
      replacedHolder,
    };
  }
  if (duplicates.length === 0 && !isNew(survivor)) {
    return { survivor, duplicates };
  }

  const retryUntil = shiftedDeadline(survivor, dueAt);
  return { survivor, patch: { state: 'awaiting', createdAt, nextRunAt: dueAt, retryUntil, priority }, duplicates };
}

/**
 * What a job takes over from the submissions that `while: 'active'` has dropped in its favour; undefined if nothing.
 * A job that has started keeps its times, or each duplicate would cut its backoff or its sleep short.
 */
export function raiseBy(duplicates: readonly Submission[], job: JobSnapshot, now: Micros): Urgency | undefined {
  if (job.attemptCount > 0) {
    return undefined;
  }

  const nextRunAt = microsOf(job.nextRunAt);
  // Nobody knows when a duplicate with parents would have been due.
  const wanted = duplicates.map(({ priority, notBefore, after }) => {
    return { priority, nextRunAt: after.length > 0 ? nextRunAt : notBefore === null ? now : microsOf(notBefore) };
  });
  return raiseOf({ priority: job.priority, nextRunAt }, mostUrgent(wanted), now);
}

/** A job that is due keeps its place in the queue. */
function raiseOf(job: Urgency, wanted: Urgency, now: Micros): Urgency | undefined {
  const raised = mostUrgent([job, { ...wanted, nextRunAt: Math.max(wanted.nextRunAt, now) }]);
  return raised.priority === job.priority && raised.nextRunAt === job.nextRunAt ? undefined : raised;
}

function mostUrgent(jobs: readonly Urgency[]): Urgency {
  return {
    priority: jobs.reduce((highest, { priority }) => Math.max(highest, priority), -Infinity),
    nextRunAt: jobs.reduce((earliest, { nextRunAt }) => Math.min(earliest, nextRunAt), Infinity),
  };
}

/** The survivor of an earlier merge comes first: a job that committed after it may have been created before it. */
function byCommitOrder(a: MergedJob, b: MergedJob): number {
  return Number(isNew(a)) - Number(isNew(b)) || a.createdAt - b.createdAt;
}

/** Whether no merge has written the job yet. */
function isNew({ revision }: MergedJob): boolean {
  return revision === 1;
}

/** Applies `maxDelay` only in a job's first merge, so that a later one doesn't undo a `reschedule()`. */
function cappedDueTime(job: MergedJob, createdAt: Micros): Micros {
  const maxDelayMs = job.dedupe?.maxDelayMs ?? null;
  if (maxDelayMs === null || !isNew(job)) {
    return job.nextRunAt;
  }

  // The microseconds of a creation time only order jobs, and a clock with milliseconds would reach them late.
  return Math.min(job.nextRunAt, createdAt - (createdAt % 1000) + microsOfMs(maxDelayMs));
}

/** The retry deadline if `retry.lifetime` counts from `start`. */
export function shiftedDeadline(
  { retryUntil, nextRunAt }: Pick<MergedJob, 'retryUntil' | 'nextRunAt'>,
  start: Micros,
): Micros | null {
  return retryUntil === null ? null : retryUntil + start - nextRunAt;
}
