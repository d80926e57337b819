import { InvalidSubmissionError } from '../basics/errors.ts';
import type { Submission } from '../job/submission.ts';
import { refuseCircle as refuseCycle } from './insert-rules.ts';

/**
 * For a custom store's `submit`: checks the jobs of one call for a dependency cycle. It also refuses `dedupe`, which the
 * store contract doesn't cover, so that the store doesn't ignore that option silently.
 *
 * @throws InvalidSubmissionError
 */
export function refuseCircle(submissions: ReadonlyArray<Pick<Submission, 'scope' | 'id' | 'after' | 'dedupe'>>): void {
  if (submissions.some(({ dedupe }) => dedupe !== undefined)) {
    throw new InvalidSubmissionError('dedupe', 'be omitted with a custom store, which supports only `uniqueKey`');
  }

  refuseCycle(submissions);
}
