import type { RunningFilter } from '../../core/contracts/job-store.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/**
 * The running jobs, optionally of one executor. `unleased` keeps only those whose executor has no lease or never
 * registered.
 */
export function runningJobs(
  database: MemoryDatabase,
  { executorId, unleased = false }: Omit<RunningFilter, 'limit'>,
): StoredJob[] {
  const hasLease = (id: string) => (database.executors.get(id)?.leaseUntil ?? null) !== null;

  return database.jobs
    .inState('running')
    .filter(job => executorId === undefined || job.executorId === executorId)
    .filter(job => !unleased || !hasLease(job.executorId!));
}
