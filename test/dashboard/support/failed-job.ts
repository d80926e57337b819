import type { FailureReason, Submission } from '../../../src/index.ts';
import type { TestJobs } from '../../support/builders.ts';

export interface Failure {
  readonly error?: string;
  readonly reason?: FailureReason;
  readonly outcome?: 'failed' | 'interrupted';
}

/** Submits a job, starts it and fails it permanently. */
export async function failJob(
  { jobs, store }: TestJobs,
  submission: Submission,
  {
    error = 'Error: no route to host\n    at connect',
    reason = 'attempts_exhausted',
    outcome = 'failed',
  }: Failure = {},
): Promise<void> {
  await jobs.submit(submission);
  const attempt = (await store.tryStart(submission, 'executor-1'))!;
  await store.settle([{ ...attempt, progress: null, outcome, failureReason: reason, error }]);
}
