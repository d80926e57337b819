import { keyText, type JobKey } from '../basics/job-key.ts';
import { refuseCircle } from './refuse-circle.ts';
import type { Matched } from '../job/snapshot.ts';
import type { Submission } from '../job/submission.ts';

/** A submission, and the job that it created or matched. */
interface StagedSubmission {
  readonly submission: Submission;
  readonly job: JobKey;
  readonly matched: Matched;
}

/**
 * Returns the parent ids of each new job of a `stage()` or `submit()` call. A parent that was deduplicated by its
 * unique key, and so not stored, is replaced by the job that holds the key. The map is empty if no submission was
 * deduplicated that way.
 * @throws InvalidSubmissionError if the replacement creates a dependency cycle within the call
 */
export function parentsByKey(staged: readonly StagedSubmission[]): ReadonlyMap<Submission, readonly string[]> {
  const holders = new Map(
    staged
      .filter(({ matched }) => matched === 'uniqueKey')
      .map(({ submission, job }) => [keyText(submission), job.id] as const),
  );
  if (holders.size === 0) {
    return new Map();
  }

  const created = staged.filter(({ matched }) => matched === 'none').map(({ submission }) => submission);
  const parents = new Map(
    created.map(child => {
      const ids = child.after.map(id => holders.get(keyText({ scope: child.scope, id })) ?? id);
      return [child, [...new Set(ids)]] as const;
    }),
  );
  refuseCircle([...parents].map(([child, after]) => ({ ...child, after })));

  return parents;
}
