import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { isFinished } from '../../core/job/states.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';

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
