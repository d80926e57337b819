import { InvalidSubmissionError } from '../basics/errors.ts';

/**
 * What is kept of a job that succeeds on its first attempt without a result. `job`: the job without its attempt row.
 * `nothing`: the job is deleted too. Jobs that failed or were cancelled, retried or interrupted keep all their rows.
 */
export type Keep = 'everything' | 'job' | 'nothing';

/** Marks a submission whose `id` overrides its definition's `keep: 'nothing'`. */
export const keepOverridden = Symbol.for('mikro-orm-jobs.submission.keepOverridden');

export function checkedKeep(keep: unknown, hasSteps = false): Keep {
  if (keep !== 'everything' && keep !== 'job' && keep !== 'nothing') {
    throw new InvalidSubmissionError('keep', `be 'everything', 'job' or 'nothing'`, { got: keep });
  }
  if (hasSteps && keep !== 'everything') {
    throw new InvalidSubmissionError('keep', 'be omitted for a job with `steps` or `signals`', { got: keep });
  }

  return keep;
}

/**
 * Resolves the `keep` option. Deleting a job ends the deduplication of its id, so a job with an explicit `id` doesn't
 * inherit `'nothing'` from its definition.
 */
export function keepOf(
  chosen: Keep | undefined,
  defaults: { readonly keep: Keep; readonly hasSteps?: boolean },
  id: string | undefined,
): Keep {
  if (chosen !== undefined) return checkedKeep(chosen, defaults.hasSteps);

  return defaults.keep === 'nothing' && id !== undefined ? 'job' : defaults.keep;
}

/**
 * A job with `keep: 'nothing'` can't be a parent: it is deleted when it succeeds, and the children of a deleted parent
 * are cancelled.
 */
export function parentWontRemain(parentId: string): InvalidSubmissionError {
  return new InvalidSubmissionError('after', `name jobs that are kept; "${parentId}" has \`keep: 'nothing'\``);
}
