import type { ProgressReport } from '../../core/contracts/job-store.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { ownedAttempt } from './owned-attempt.ts';

/** Writes the progress to both the job and the attempt. @returns whether it was written */
export function reportProgress(database: MemoryDatabase, report: ProgressReport): boolean {
  const owned = ownedAttempt(database, report);
  if (owned === null || owned.job.cancelRequestedAt !== null || owned.job.progress > report.value) {
    return false;
  }

  const { job, attempt } = owned;
  const { value: progress, message } = report;

  database.jobs.update(job, { progress, progressMessage: message ?? job.progressMessage });
  database.attempts.put(attemptKeyOf(attempt), {
    ...attempt,
    progress,
    progressMessage: message ?? attempt.progressMessage,
  });
  return true;
}
