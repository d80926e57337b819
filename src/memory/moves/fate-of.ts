import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { AttemptFate } from '../../core/stores/attempt-status.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { attemptOf } from './owned-attempt.ts';

export function fateOf(database: MemoryDatabase, ref: AttemptRef): AttemptFate {
  const job = database.jobs.get(ref);

  return {
    attempt: attemptOf(database, ref) ?? null,
    job: job === undefined ? null : { ...job, isCancelRequested: job.cancelRequestedAt !== null },
  };
}
