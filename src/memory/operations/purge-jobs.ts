import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional } from '../../core/contracts/operator-actions.ts';
import type { FinishedState } from '../../core/job/states.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { deleteFinishedJobs } from './delete-finished-jobs.ts';
import { matcherOf } from './matcher-of.ts';

export type PurgeBy = DoneBy & Conditional;

/** Deletes the given jobs that are in one of the states and match `onlyIf`, and returns how many it deleted. */
export function purgeJobs(
  database: MemoryDatabase,
  keys: readonly JobKey[],
  states: readonly FinishedState[],
  by: PurgeBy,
  now: Micros,
): number {
  const jobs = [...new Set(keys.map(key => database.jobs.get(key)))].filter(job => job !== undefined);
  const matching = jobs.filter(matcherOf(database, { states })).filter(matcherOf(database, by.onlyIf ?? {}));

  const deleted = deleteFinishedJobs(database, matching, Infinity, now);
  deleted.forEach(job => database.audit.note(by, noteOf('purge', job, 'deleted'), now));
  return deleted.length;
}
