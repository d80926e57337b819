import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import { isRealKey, type Limit } from '../../core/job/limit.ts';
import { limitLookup } from '../../core/stores/executor-metadata.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';
import { isActive } from './executors.ts';
import { KeyCapacities } from './key-capacities.ts';
import { QueueCapacities } from './queue-capacities.ts';

/** Starts one job if a claim could start it; otherwise returns null. */
export function tryStartJob(database: MemoryDatabase, key: JobKey, executorId: string, now: Micros): Attempt | null {
  const job = database.jobs.get(key);
  if (job?.state !== 'queued' || job.nextRunAt > now || !isActive(database, executorId)) {
    return null;
  }

  const queues = new QueueCapacities(database);
  const keys = new KeyCapacities(database, now);
  const limit = isRealKey(job.limitKey) ? declaredLimit(database, job, executorId) : undefined;
  const mayStart = !queues.isPaused(job.queue) && queues.hasCapacity(job.queue) && keys.blockOf(job, limit) === null;

  return mayStart ? keys.start(job, limit, executorId) : null;
}

/** The limits of the job's definition according to the starting executor, or else to any other active one. */
function declaredLimit({ executors }: MemoryDatabase, job: StoredJob, executorId: string): Limit | undefined {
  const active = [executors.get(executorId)!, ...executors.all().filter(({ state }) => state === 'active')];
  return limitLookup(active.map(({ metadata }) => metadata))(job) ?? undefined;
}
