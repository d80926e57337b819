import type { RunningFilter } from '../../core/contracts/job-store.ts';
import { isActive } from './executors.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Running jobs, filtered by executor. An executor that never registered counts as having no lease. */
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

/** Running jobs whose executor has lapsed, has stopped or never registered. */
export function orphanedJobs(database: MemoryDatabase): StoredJob[] {
  return database.jobs.inState('running').filter(job => !isActive(database, job.executorId!));
}
