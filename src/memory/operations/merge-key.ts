import type { Micros } from '../../core/basics/clock.ts';
import { resolvedBy } from '../../core/events/event-stream.ts';
import { dedupeHashOf } from '../../core/job/dedupe.ts';
import { mergeOf } from '../../core/transitions/merge.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { wakeOwnersOf } from './wake-jobs.ts';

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
  const { survivor, patch, duplicates, replacedHolder } = merge;
  duplicates.concat(replacedHolder ?? []).forEach(deleted => {
    database.deleteJob(deleted);
    wakeOwnersOf(database, deleted, now);
  });
  if (patch !== undefined) {
    database.jobs.update(survivor, { ...patch, heldKey: patch.state === 'queued' ? hash : null });
  }
  database.noteMerged(resolvedBy(merge));
}
