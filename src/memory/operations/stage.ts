import type { CreationClock, Micros } from '../../core/basics/clock.ts';
import { isMergeable } from '../../core/job/dedupe.ts';
import type { StageResult } from '../../core/job/snapshot.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { heldKeyOf, type StoredJob } from '../tables/rows.ts';
import { keyOf } from '../tables/table.ts';
import { mergeKeyOf, resolveJobs } from './continuations.ts';
import { holderFor, insertOrGet, raiseHolders } from './insert.ts';

/**
 * Works out what the submissions insert after the `earlier` jobs of their transaction, and changes nothing.
 *
 * @returns the results, and the rows for `commitJobs()`
 */
export function stageJobs(
  database: MemoryDatabase,
  earlier: readonly StoredJob[],
  submissions: readonly Submission[],
  clock: CreationClock,
): { readonly results: StageResult[]; readonly jobs: StoredJob[] } {
  // A loop of `stage()` calls would otherwise take quadratic time.
  const mayMeetAny = submissions.some(each => heldKeyOf(each) !== null || each.after.length > 0);
  const keys = new Set(submissions.map(keyOf));

  return withJobs(database, mayMeetAny ? earlier : earlier.filter(job => keys.has(keyOf(job))), clock.now(), () => {
    const results = raiseHolders(database, submissions, insertOrGet(database, submissions, clock, null), clock.now());
    return { results, jobs: results.flatMap(({ job, created }) => (created ? database.jobs.get(job)! : [])) };
  });
}

/** Runs `read` as if the jobs were committed. */
export function withJobs<T>(database: MemoryDatabase, jobs: readonly StoredJob[], now: Micros, read: () => T): T {
  return database.tentatively(() => {
    insertNew(database, jobs, now);
    return read();
  });
}

/** @param onInserted called before the jobs are resolved and merged, so that their events are emitted in order */
export function commitJobs(
  database: MemoryDatabase,
  jobs: readonly StoredJob[],
  now: Micros,
  onInserted: (inserted: readonly StoredJob[]) => void,
): void {
  const inserted = database.atomically(() => insertNew(database, jobs, now));
  onInserted(inserted);

  database.atomically(() => {
    resolveJobs(database, inserted, Infinity, now);
    inserted.filter(isMergeable).forEach(job => mergeKeyOf(database, job, now));
  });
}

/** Skips a job whose id or key another caller has taken meanwhile. */
function insertNew(database: MemoryDatabase, jobs: readonly StoredJob[], now: Micros): StoredJob[] {
  const inserted: StoredJob[] = [];
  for (const job of jobs) {
    if (!database.jobs.get(job) && !holderFor(database, job, job.heldKey, now)) {
      database.jobs.insert(job);
      inserted.push(job);
    }
  }

  return inserted;
}
