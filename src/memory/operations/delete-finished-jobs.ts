import type { Micros } from '../../core/basics/clock.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { wakeOwnersOf } from './wake-jobs.ts';

/**
 * Deletes up to `limit` finished jobs with their attempts, except those that an awaiting job depends on. A succeeded
 * job is removed from its children's dependencies and from its batches; any other job remains there as a missing
 * parent or member, which counts as cancelled.
 *
 * @returns the deleted jobs
 */
export function deleteFinishedJobs(
  database: MemoryDatabase,
  jobs: readonly StoredJob[],
  limit: number,
  now: Micros,
): readonly StoredJob[] {
  const deletable = jobs
    .filter(job => database.jobs.childrenOf(job).every(child => child.state !== 'awaiting'))
    .slice(0, limit);

  for (const job of deletable) {
    if (job.state === 'succeeded') {
      database.jobs.release(job);
      database.members.batchesOf(job).forEach(batchId => database.members.delete(batchId, job));
    }
    database.deleteJob(job);
    wakeOwnersOf(database, job, now);
  }

  return deletable;
}
