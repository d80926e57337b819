import type { JobKey } from '../basics/job-key.ts';
import { microsOfMs, type Micros } from '../basics/clock.ts';
import { isMergeable, type Dedupe } from '../job/dedupe.ts';
import type { JobState } from '../job/states.ts';

/** The fields of a job that a merge reads. */
export interface MergedJob extends JobKey {
  readonly dedupe?: Dedupe | undefined;
  readonly state: JobState;
  readonly attemptCount: number;
  readonly revision: number;
  readonly createdAt: Micros;
  readonly nextRunAt: Micros;
  readonly retryUntil: Micros | null;
}

/** What a store does with the jobs of one `dedupe` key, atomically. */
export interface Merge<Job> {
  readonly survivor: Job;
  /** The survivor's new fields; absent if it stays as it is. If it is queued, it takes the key. */
  readonly patch?: Pick<MergedJob, 'createdAt' | 'nextRunAt' | 'retryUntil'> & {
    readonly state: 'queued' | 'awaiting';
  };
  /** The awaiting jobs to delete. */
  readonly duplicates: readonly Job[];
  /** The holder, if it is deleted too. The merge is void if that job has changed since it was read. */
  readonly replacedHolder?: Job;
}

/**
 * Merges the jobs of one `dedupe` key that haven't started. The first survives, unless a later one has `replace`. The
 * survivor is queued only if no other job holds the key, so runs of a key never overlap.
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
  if (isWaiting && replacement === undefined) {
    return { survivor: holder, duplicates: inOrder };
  }

  // A holder with `while: 'active'` is never deleted, because it may have an explicit id or children.
  const replacedHolder = isWaiting && isMergeable(holder) ? holder : undefined;
  const survivor = replacement ?? inOrder[0]!;
  const duplicates = inOrder.filter(job => job !== survivor);
  const { createdAt } = replacedHolder ?? inOrder[0]!;
  const dueAt = cappedDueTime(survivor, createdAt);

  if (holder === undefined || replacedHolder !== undefined) {
    // The wait for the key isn't queue delay. A due replacement keeps the holder's place in the queue, or a key that
    // changes more often than the queue turns over would never run.
    const nextRunAt = dueAt > now ? dueAt : Math.min(replacedHolder?.nextRunAt ?? now, now);
    const retryUntil = shiftedDeadline(survivor, Math.max(dueAt, now));
    return { survivor, patch: { state: 'queued', createdAt, nextRunAt, retryUntil }, duplicates, replacedHolder };
  }
  if (duplicates.length === 0 && !isNew(survivor)) {
    return { survivor, duplicates };
  }

  const retryUntil = shiftedDeadline(survivor, dueAt);
  return { survivor, patch: { state: 'awaiting', createdAt, nextRunAt: dueAt, retryUntil }, duplicates };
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
function shiftedDeadline({ retryUntil, nextRunAt }: MergedJob, start: Micros): Micros | null {
  return retryUntil === null ? null : retryUntil + start - nextRunAt;
}
