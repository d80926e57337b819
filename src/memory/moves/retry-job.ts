import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { FamilyReturn } from '../../core/contracts/bulk-changes.ts';
import { isBack } from '../../core/events/emit-job-events.ts';
import { isFinished } from '../../core/job/states.ts';
import { refuseForeignRepair } from '../../core/stores/refuse-foreign-repair.ts';
import type { ResurrectAnswer, RetryAnswer } from '../../core/contracts/operator-answers.ts';
import type { Resurrection } from '../../core/contracts/repair.ts';
import type { Micros } from '../../core/basics/time.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { repairedFields } from './repair-job.ts';
import { verdictFor } from './resolve-jobs.ts';
import type { StoredJob } from '../tables/stored-job.ts';

/** Retries or resurrects a finished job on an operator's request. */
export function returnJob(
  database: MemoryDatabase,
  job: StoredJob,
  how: FamilyReturn & { readonly children?: boolean },
  now: Micros,
  at = now,
): RetryAnswer {
  const answer =
    how.budget === 'rest'
      ? retryJob(database, job, { at: how.at ?? at, actor: how.actor })
      : resurrectJob(database, job, how, at);
  if (isBack(answer)) {
    database.audit.note(how, noteOf(how.budget === 'rest' ? 'retry' : 'resurrect', job, answer, how), now);
  }

  return answer;
}

/** Moves a finished job back to `queued` or `awaiting`, and clears the results of its last run. */
function retryJob(
  database: MemoryDatabase,
  job: StoredJob,
  { at, actor }: { readonly at: Micros } & DoneBy,
): RetryAnswer {
  const isSpent = isFinished(job.state) && job.state !== 'succeeded' && job.attemptCount >= job.attemptLimit;

  return isSpent ? 'no_starts_left' : bringBack(database, job, { nextRunAt: at, changedBy: actor ?? null });
}

/** Like `retryJob`, but with a fresh budget of attempts. */
function resurrectJob(database: MemoryDatabase, job: StoredJob, how: Resurrection, now: Micros): ResurrectAnswer {
  refuseForeignRepair(job, how.repair);

  return bringBack(database, job, {
    nextRunAt: now,
    attemptLimit: job.attemptCount + job.maxAttempts,
    failureCount: 0,
    retryUntil: null,
    ...repairedFields(job, how),
  });
}

function bringBack(database: MemoryDatabase, job: StoredJob, changes: Partial<StoredJob>): ResurrectAnswer {
  if (job.state === 'succeeded') {
    return 'succeeded';
  }
  if (!isFinished(job.state)) {
    return 'not_finished';
  }

  const verdict = verdictFor(database, job);
  if (verdict === 'dead') {
    return 'parents_not_succeeded';
  }

  const state = verdict === 'ready' ? 'queued' : 'awaiting';
  database.jobs.update(job, {
    ...changes,
    state,
    progress: 0,
    progressMessage: null,
    lastError: null,
    failureReason: null,
    cancelRequestedAt: null,
    cancelReason: null,
    resultRef: null,
    finishedAt: null,
  });
  return state;
}
