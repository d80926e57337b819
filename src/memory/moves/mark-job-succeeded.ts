import { isFinished } from '../../core/job/states.ts';
import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { MarkSucceededAnswer } from '../../core/contracts/operator-answers.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { resolveChildren } from './resolve-jobs.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Marks a failed or interrupted job as succeeded. Its attempts and its last error are kept. */
export function markJobSucceeded(
  database: MemoryDatabase,
  job: StoredJob,
  how: { readonly resultRef: string | null } & DoneBy,
  now: Micros,
): 'marked' | MarkSucceededAnswer {
  if (job.state === 'succeeded' || job.state === 'cancelled') {
    return job.state;
  }
  if (!isFinished(job.state)) {
    return 'not_finished';
  }

  database.jobs.update(job, {
    state: 'succeeded',
    resultRef: how.resultRef,
    failureReason: null,
    finishedAt: now,
    changedBy: how.actor ?? null,
  });
  database.audit.note(how, noteOf('mark_succeeded', job, 'succeeded', how), now);
  resolveChildren(database, job, now);
  return 'marked';
}
