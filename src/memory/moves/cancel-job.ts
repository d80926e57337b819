import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { CancelAnswer } from '../../core/contracts/operator-answers.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { leavingFor } from './owned-attempt.ts';
import { resolveChildren } from './resolve-jobs.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Cancels a job that hasn't started, or records a cancel request on a running one. The first request is kept. */
export function cancelJob(
  database: MemoryDatabase,
  job: StoredJob,
  how: { readonly reason?: string | null } & DoneBy,
  now: Micros,
): CancelAnswer {
  const { reason = null, actor = null } = how;
  const mark = { cancelRequestedAt: now, cancelReason: reason, changedBy: actor };

  switch (job.state) {
    case 'awaiting':
    case 'queued':
      database.jobs.update(job, { ...leavingFor('cancelled', job, now), ...mark, failureReason: 'cancel_requested' });
      resolveChildren(database, job, now);
      database.audit.note(how, noteOf('cancel', job, 'cancelled', how), now);
      return 'cancelled';
    case 'running':
      if (job.cancelRequestedAt === null) {
        database.jobs.update(job, mark);
        database.audit.note(how, noteOf('cancel', job, 'requested', how), now);
      }
      return 'requested';
    case 'cancelled':
      return 'cancelled';
    case 'succeeded':
    case 'failed':
    case 'interrupted':
      return 'finished';
  }
}
