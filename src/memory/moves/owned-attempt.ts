import type { AttemptRef } from '../../core/contracts/attempt.ts';
import { isFinished, type JobState } from '../../core/job/states.ts';
import type { Micros } from '../../core/basics/time.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredAttempt } from '../tables/stored-attempt.ts';
import type { StoredJob } from '../tables/stored-job.ts';

export interface OwnedAttempt {
  readonly job: StoredJob;
  readonly attempt: StoredAttempt;
}

/** The fencing check. Returns the attempt if it is running and still owns its job; on null, nothing may be written. */
export function ownedAttempt(database: MemoryDatabase, ref: AttemptRef): OwnedAttempt | null {
  const job = database.jobs.get(ref);
  const attempt = attemptOf(database, ref);
  const isOwner = job?.state === 'running' && job.token === ref.token;

  return isOwner && attempt?.state === 'running' ? { job, attempt } : null;
}

/** The attempt with this token, running or not. */
export function attemptOf(database: MemoryDatabase, ref: AttemptRef): StoredAttempt | undefined {
  const attempt = database.attempts.get(attemptKeyOf(ref));
  return attempt?.token === ref.token ? attempt : undefined;
}

/** The field changes for a transition to `state`: clears the owner and, if the job finishes, frees its unique key. */
export function leavingFor(state: JobState, job: StoredJob, now: Micros): Partial<StoredJob> {
  const hasEnded = isFinished(state);

  return {
    state,
    token: null,
    executorId: null,
    finishedAt: hasEnded ? now : null,
    heldKey: hasEnded ? null : job.heldKey,
  };
}
