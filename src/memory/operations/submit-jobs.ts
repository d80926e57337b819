import type { CreationClock } from '../../core/basics/clock.ts';
import { isMergeable } from '../../core/job/dedupe.ts';
import type { StageResult } from '../../core/job/snapshot.ts';
import type { Submission } from '../../core/job/submission.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { insertOrGet } from './insert-or-get.ts';
import { mergeKeyOf } from './merge-key.ts';

/**
 * Inserts jobs and then merges them. As with a database, the results show the jobs before the merge.
 *
 * @param onInserted called between the two steps
 */
export function submitJobs(
  database: MemoryDatabase,
  submissions: readonly Submission[],
  clock: CreationClock,
  onInserted: (results: readonly StageResult[]) => void = () => {},
): StageResult[] {
  const results = database.atomically(() => insertOrGet(database, submissions, clock, null));
  onInserted(results);

  const mergeable = submissions.filter(isMergeable);
  if (mergeable.length > 0) {
    database.atomically(() => mergeable.forEach(submission => mergeKeyOf(database, submission, clock.now())));
  }
  return results;
}
