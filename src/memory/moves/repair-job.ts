import type { Micros } from '../../core/basics/time.ts';
import { noteOf } from '../../core/stores/audit-note.ts';
import { refuseForeignRepair } from '../../core/stores/refuse-foreign-repair.ts';
import type { Repair, RepairAnswer } from '../../core/contracts/repair.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Changes the payload, priority or queue of a queued or awaiting job. */
export function repairJob(database: MemoryDatabase, job: StoredJob, how: Repair, now: Micros): RepairAnswer {
  refuseForeignRepair(job, how.repair);
  if (job.state !== 'queued' && job.state !== 'awaiting') {
    return 'not_waiting';
  }

  database.jobs.update(job, repairedFields(job, how));
  database.audit.note(how, noteOf('repair', job, 'repaired', how), now);
  return 'repaired';
}

/** Keeps the original queue in `initialQueue`, because repeated submissions are compared with it. */
export function repairedFields(job: StoredJob, { repair, priority, queue, actor }: Repair): Partial<StoredJob> {
  return {
    changedBy: actor ?? null,
    ...(repair !== undefined && { payloadOverride: repair.payload }),
    ...(priority !== undefined && { priority }),
    ...(queue !== undefined && { queue, initialQueue: job.initialQueue ?? job.queue }),
  };
}
