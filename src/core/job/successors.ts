import type { JobKey } from '../basics/job-key.ts';
import { AsyncVariable } from '../loops/async-context.ts';
import { dedupeHashOf, dedupeKeyOf, type DedupeKey } from './dedupe.ts';
import type { JobSnapshot, StageResult } from './snapshot.ts';
import { withField, type Submission } from './submission.ts';

type Enqueue = (submissions: readonly Submission[]) => Promise<StageResult[]>;
type ListByKey = (key: DedupeKey) => Promise<readonly JobSnapshot[]>;

/** The jobs in whose `job.transactional()` or `transactionalBatch()` the calling code runs. */
export const completingJobs = new AsyncVariable<ReadonlyArray<JobKey & { readonly payload: string }>>();

/**
 * Keeps a job that is about to end from absorbing its replacement or successor under `dedupe: { key }`. Such a submission
 * is enqueued as with `while: 'waiting'`, so it starts once that job has ended.
 */
export function enqueueWithSuccessors(
  submissions: readonly Submission[],
  enqueue: Enqueue,
  listByKey: ListByKey,
): Promise<StageResult[]> {
  if (!submissions.some(({ dedupe }) => dedupe?.while === 'active')) {
    return enqueue(submissions);
  }

  const completing = completingJobs.get();
  return enqueue(submissions).then(async results => {
    const answers = [...results];
    const successors = new Map<string | null, JobSnapshot>();

    for (const [index, submission] of submissions.entries()) {
      if (!isSuccessor(submission, results[index]!, completing)) continue;

      // A merge would delete a second successor, whose id the caller may wait for, signal or add to a batch.
      const hash = dedupeHashOf(submission);
      const first = successors.get(hash) ?? (await successorOf(submission, results[index]!.job, listByKey));
      // The merge deletes this job, and gives its priority and due time to the first.
      if (first && isMoreUrgent(submission, first)) await enqueue([asWaiting(submission)]);
      answers[index] = first
        ? Object.freeze({ job: first, created: false, matched: 'uniqueKey' })
        : (await enqueue([asWaiting(submission)]))[0]!;
      successors.set(hash, answers[index].job);
    }

    return answers;
  });
}

function isSuccessor(
  { dedupe, after, payload }: Submission,
  { job, matched }: StageResult,
  completing: ReturnType<typeof completingJobs.get>,
): boolean {
  if (matched !== 'uniqueKey' || dedupe === undefined || after.length > 0 || job.state !== 'running') {
    return false;
  }

  // The same payload stays a duplicate: a hook that stages the job for each change would otherwise loop forever.
  const isOwn = completing?.some(own => own.id === job.id && own.scope === job.scope && own.payload !== payload);
  return isOwn || job.cancelRequestedAt !== null;
}

function isMoreUrgent({ priority, notBefore }: Submission, job: JobSnapshot): boolean {
  return priority > job.priority || (notBefore ?? job.createdAt) < job.nextRunAt;
}

async function successorOf(
  submission: Submission,
  holder: JobKey,
  listByKey: ListByKey,
): Promise<JobSnapshot | undefined> {
  const jobs = await listByKey(dedupeKeyOf(submission));
  // In a snapshot from before the holder's start, an awaiting job may be one that has run since.
  const isCurrent = jobs.some(({ id, state }) => id === holder.id && state === 'running');

  return isCurrent ? jobs.find(({ state }) => state === 'awaiting') : undefined;
}

function asWaiting(submission: Submission): Submission {
  return withField(submission, 'dedupe', Object.freeze({ ...submission.dedupe!, while: 'waiting' }));
}
