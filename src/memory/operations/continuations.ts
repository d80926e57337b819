import type { Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { ResolveAnswer } from '../../core/contracts/job-store.ts';
import { resolvedBy } from '../../core/events/event-stream.ts';
import { dedupeHashOf, isMergeable } from '../../core/job/dedupe.ts';
import { isFinished } from '../../core/job/states.ts';
import { mergeOf, shiftedDeadline, type Urgency } from '../../core/transitions/merge.ts';
import { withoutWait, type ParentsState } from '../../core/transitions/transition.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/rows.ts';

type Note = (job: StoredJob, state: 'queued' | 'cancelled') => void;

/**
 * Resolves up to `limit` awaiting candidates: queues those whose parents have all succeeded, and cancels those with a
 * failed, cancelled or missing parent.
 */
export function resolveJobs(
  database: MemoryDatabase,
  candidates: readonly JobKey[],
  limit: number,
  now: Micros,
  note: Note = (job, state) => database.noteResolved(job, state),
): ResolveAnswer {
  let moved = 0;
  let queued = 0;
  let cancelled = 0;

  for (const key of candidates) {
    const job = database.jobs.get(key);
    // A mergeable job has no parents, and only a merge may queue it.
    const isCandidate = job?.state === 'awaiting' && !isMergeable(job) && moved < limit;
    const parents = isCandidate ? parentsStateOf(database, job) : 'waiting';

    if (parents === 'ready') {
      database.jobs.update(job!, { ...withoutWait(job!, now), state: 'queued', failureReason: null });
      note(job!, 'queued');
      queued++;
      moved++;
    } else if (parents === 'dead') {
      cancelled += cancelWithDescendants(database, job!, now, note);
      moved++;
    }
  }

  return { queued, cancelled };
}

/** Queues or cancels the awaiting children of a job that has finished. */
export function resolveChildren(database: MemoryDatabase, parent: JobKey, now: Micros): void {
  resolveJobs(database, database.jobs.childrenOf(parent), Infinity, now);
}

/**
 * Whether a job's parents have all succeeded (`ready`), one failed or was cancelled (`dead`), or neither (`waiting`).
 * An interrupted parent keeps the job waiting; a missing one counts as cancelled.
 */
export function parentsStateOf(database: MemoryDatabase, { scope, after }: StoredJob): ParentsState {
  const states = after.map(id => database.jobs.get({ scope, id })?.state ?? 'cancelled');
  if (states.some(state => state === 'failed' || state === 'cancelled')) {
    return 'dead';
  }

  return states.every(state => state === 'succeeded') ? 'ready' : 'waiting';
}

/** @returns how many were cancelled */
function cancelWithDescendants(database: MemoryDatabase, job: StoredJob, now: Micros, note: Note): number {
  const reached = new Map([[job.id, job]]);

  // A Map iterator also visits entries that are added during the loop.
  for (const each of reached.values()) {
    database.jobs.update(each, {
      ...withoutWait(each, now),
      state: 'cancelled',
      failureReason: 'cancelled_by_parent',
      finishedAt: now,
      heldKey: null,
    });
    note(each, 'cancelled');
    mergeKeyOf(database, each, now);
    wakeOwnersOf(database, each, now);
    for (const child of database.jobs.childrenOf(each)) {
      if (child.state === 'awaiting' && !reached.has(child.id)) {
        reached.set(child.id, child);
      }
    }
  }

  return reached.size;
}

/** Merges the jobs that have the `dedupe` key of this job, if it has one. Call it inside `atomically()`. */
export function mergeKeyOf(
  database: MemoryDatabase,
  job: Pick<StoredJob, 'scope' | 'name' | 'dedupe'>,
  now: Micros,
): void {
  const hash = dedupeHashOf(job);
  const awaiting = hash === null ? [] : database.jobs.awaitingKey(hash);
  if (hash === null || awaiting.length === 0) {
    return;
  }

  const merge = mergeOf(awaiting, database.jobs.holderOf(hash), now);
  const { survivor, patch, raise, duplicates, replacedHolder } = merge;
  duplicates.concat(replacedHolder ?? []).forEach(deleted => {
    database.deleteJob(deleted);
    wakeOwnersOf(database, deleted, now);
  });
  if (patch !== undefined) {
    database.jobs.update(survivor, { ...patch, heldKey: patch.state === 'queued' ? hash : null });
  }
  raiseJob(database, survivor, raise);
  database.noteMerged(resolvedBy(merge));
}

export function raiseJob({ jobs }: MemoryDatabase, job: StoredJob, raise: Urgency | undefined): void {
  if (raise !== undefined) jobs.update(job, { ...raise, retryUntil: shiftedDeadline(job, raise.nextRunAt) });
}

/** Makes a job due. A running job may be about to suspend, and its snooze then keeps this time. */
export function wakeJob({ jobs }: MemoryDatabase, key: JobKey, now: Micros): void {
  const job = jobs.get(key);
  if (job !== undefined && !isFinished(job.state)) {
    jobs.update(job, { nextRunAt: Math.min(job.nextRunAt, now) });
  }
}

/** Wakes the jobs that wait for a batch whose last pending member was this job. Call it inside `atomically()`. */
export function wakeOwnersOf(database: MemoryDatabase, member: JobKey, now: Micros): void {
  for (const batchId of database.members.batchesOf(member)) {
    const batch = database.steps.ofBatch(batchId);
    const isAwaited = batch?.step.state === 'open' && batch.step.deadline !== null;
    if (isAwaited && !database.members.hasPending(member.scope, batchId)) {
      wakeJob(database, batch.job, now);
    }
  }
}
