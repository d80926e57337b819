import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { RunNowAnswer } from '../../core/contracts/operator-answers.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Makes a queued job due now. A job that is already due keeps its position in the queue. */
export function runJobNow(database: MemoryDatabase, job: StoredJob, by: DoneBy, now: Micros): RunNowAnswer {
  if (job.state !== 'queued') {
    return 'not_queued';
  }

  database.jobs.update(job, { nextRunAt: Math.min(job.nextRunAt, now), changedBy: by.actor ?? null });
  database.audit.note(by, noteOf('run_now', job, 'due'), now);
  return 'due';
}
