import { keyText, type JobKey } from '../basics/job-key.ts';
import { AsyncVariable } from '../loops/async-context.ts';
import type { StageResult } from './snapshot.ts';
import { withField, type Submission } from './submission.ts';

type Enqueue = (submissions: readonly Submission[]) => Promise<StageResult[]>;

/** The job in whose `job.transactional()` the calling code runs. */
export const completingJob = new AsyncVariable<JobKey & { readonly payload: string }>();

/**
 * Keeps a job that is about to end from absorbing its replacement or successor under `dedupe: { key }`. Such a submission
 * is enqueued as with `while: 'waiting'`, so it starts once that job has ended.
 */
export function enqueueWithSuccessors(submissions: readonly Submission[], enqueue: Enqueue): Promise<StageResult[]> {
  if (!submissions.some(({ dedupe }) => dedupe?.while === 'active')) {
    return enqueue(submissions);
  }

  const completing = completingJob.get();
  return enqueue(submissions).then(async results => {
    const successors = submissions.filter((submission, index) => isSuccessor(submission, results[index]!, completing));
    const waiting = successors.map(each =>
      withField(each, 'dedupe', Object.freeze({ ...each.dedupe!, while: 'waiting' })),
    );
    const added = waiting.length === 0 ? [] : await enqueue(waiting);
    const bySubmission = new Map(successors.map((submission, index) => [submission, added[index]!]));

    return submissions.map((submission, index) => bySubmission.get(submission) ?? results[index]!);
  });
}

function isSuccessor(
  { dedupe, after, payload }: Submission,
  { job, matched }: StageResult,
  completing: ReturnType<typeof completingJob.get>,
): boolean {
  if (matched !== 'uniqueKey' || dedupe === undefined || after.length > 0 || job.state !== 'running') {
    return false;
  }

  // The same payload stays a duplicate: a hook that stages the job for each change would otherwise loop forever.
  const isOwn = completing !== undefined && keyText(completing) === keyText(job) && completing.payload !== payload;
  return isOwn || job.cancelRequestedAt !== null;
}
