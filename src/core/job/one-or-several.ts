import { InvalidSubmissionError } from '../basics/errors.ts';
import type { StageResult } from './snapshot.ts';
import type { Submission } from './submission.ts';

/**
 * Stores one submission or an array of them, and returns one result or an array to match.
 * @param args the arguments of `stage()` or `submit()`
 */
export async function oneOrSeveral(
  [given, ...others]: readonly unknown[],
  accepted: (value: unknown) => Submission,
  store: (submissions: readonly Submission[]) => Promise<StageResult[]>,
): Promise<StageResult | StageResult[]> {
  refuseOthers(others);
  const isList = Array.isArray(given);
  const submissions = (isList ? (given as readonly unknown[]) : [given]).map(accepted);
  const results = await store(submissions);

  return isList ? results : results[0]!;
}

/** @throws InvalidSubmissionError */
function refuseOthers(others: readonly unknown[]): void {
  if (others.length > 0) {
    const rule = 'be one submission or an array of submissions';
    throw new InvalidSubmissionError('submissions', rule, {
      message: `Invalid submission: got ${others.length + 1} arguments in place of one. Pass \`definition.create(payload)\`, or an array of them.`,
    });
  }
}
