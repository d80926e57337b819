import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { AttemptFate } from '../../core/stores/attempt-status.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { attemptKeyOf } from '../tables/keys.ts';
import type { StoredAttempt } from '../tables/stored-attempt.ts';

export function attemptStatusOf(database: MemoryDatabase, ref: AttemptRef): AttemptFate {
  const job = database.jobs.get(ref);

  return {
    attempt: attemptOf(database, ref) ?? null,
    job: job === undefined ? null : { ...job, isCancelRequested: job.cancelRequestedAt !== null },
  };
}

/** The stored attempt with the number and fencing token of `ref`, running or not. */
export function attemptOf(database: MemoryDatabase, ref: AttemptRef): StoredAttempt | undefined {
  const attempt = database.attempts.get(attemptKeyOf(ref));
  return attempt?.token === ref.token ? attempt : undefined;
}
