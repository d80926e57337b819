import { StepFailedError } from '../../core/job/step-failures.ts';

/** Implements `job.parallel()`. */
export async function parallel(branches: ReadonlyArray<() => unknown>): Promise<unknown[]> {
  const results = branches.map(async branch => branch());
  const errors = (await Promise.allSettled(results)).filter(result => result.status === 'rejected');
  const first = errors.find(({ reason }) => !(reason instanceof StepFailedError)) ?? errors[0];
  if (first !== undefined) throw first.reason;

  return Promise.all(results);
}
