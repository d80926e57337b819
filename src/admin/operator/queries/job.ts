import {
  QueryTooSlowError,
  SchemaMissingError,
  type AttemptSnapshot,
  type Control,
  type JobFamily,
  type JobSnapshot,
  type TimelineEntry,
  type WhyWaiting,
} from '../../../index.ts';

/** The job's failed or cancelled parents. The job can't run until they are retried. */
export function deadParents({ id }: JobSnapshot, { jobs, edges }: JobFamily): JobSnapshot[] {
  const parents = edges.filter(({ childId }) => childId === id).map(({ parentId }) => parentId);
  return jobs.filter(job => parents.includes(job.id) && (job.state === 'failed' || job.state === 'cancelled'));
}

/** A list of steps shows this many at a time. */
export const stepsPerPage = 100;
/** A list of steps redacts and shows only values of up to this many characters. */
export const maxListedValueLength = 2000;

/** PostgreSQL's error code for a missing privilege. */
const permissionDenied = '42501';

/**
 * A job's steps, oldest first, with their values. None if the database role can't read their table, which only
 * workflows need.
 */
export async function stepsOf(
  jobs: Pick<Control, 'timeline'>,
  id: string,
  loaded?: { readonly job: JobSnapshot; readonly attempts: readonly AttemptSnapshot[] },
): Promise<readonly TimelineEntry[]> {
  try {
    return await jobs.timeline(id, { payload: true, ...(loaded && { loaded }) });
  } catch (error) {
    if (error instanceof SchemaMissingError || (error as { code?: unknown }).code === permissionDenied) {
      return [];
    }
    throw error;
  }
}

/** The sleep, signal or batch that a suspended job waits for. */
export function awaitedStep(why: WhyWaiting | null, steps: readonly TimelineEntry[]): TimelineEntry | undefined {
  return why?.reason === 'due_later' ? steps.find(({ name }) => name === why.step?.name) : undefined;
}

/** The number of unfinished or interrupted members in all batches of a job. */
export function pendingMembers(steps: readonly TimelineEntry[]): number {
  return steps.reduce((sum, { counts }) => sum + (counts?.pending ?? 0), 0);
}

/** Whether reading the steps is expensive. Each read counts the members of every batch, in a statement of its own. */
export function areSlowToCount(steps: readonly TimelineEntry[]): boolean {
  const batches = steps.filter(({ kind }) => kind === 'batch');
  return batches.length > 50 || batches.reduce((sum, { total }) => sum + total, 0) > 5000;
}

/** What the last attempt of a waiting workflow has left for operators, such as why it rejected a signal. */
export function suspensionNote({ state }: JobSnapshot, attempts: readonly AttemptSnapshot[]): string | null {
  const last = attempts.at(-1);
  return state === 'queued' && last?.state === 'snoozed' ? last.progressMessage : null;
}

/** The batch whose failed members have probably failed the job. Retrying the job counts them again. */
export function failedBatchOf<Step extends TimelineEntry>(
  { state }: JobSnapshot,
  steps: readonly Step[],
): Step | undefined {
  // A batch starts when its first member is staged, so other steps can start after it and end before it.
  const done = steps
    .filter(step => step.state === 'done' || step.state === 'failed')
    .sort((a, b) => a.updatedAt.getTime() - b.updatedAt.getTime());
  const lastBatches = done.slice(done.findLastIndex(({ kind }) => kind !== 'batch') + 1);

  return state === 'failed' ? lastBatches.find(({ counts }) => counts?.failed) : undefined;
}

/** A batch member that can't start. Its limit key is left out, because it may hold a secret of the member's payload. */
export interface HeldMember {
  readonly id: string;
  readonly waitsFor: string;
}

const obstacles: Readonly<Partial<Record<WhyWaiting['reason'], string>>> = {
  key_rate: 'a rate limit',
  key_concurrency: 'the concurrency limit of a key',
  key_ordered: 'an earlier job of an ordered key',
  key_paused: 'a paused limit key',
  cap_reached: 'the concurrency limit of a queue',
  queue_paused: 'a paused queue',
  not_served: 'an executor that handles them',
};

/** Examines only the newest queued member of a job that waits for a batch, because a batch can have 100,000. */
export async function heldMemberOf(jobs: Control, id: string, why: WhyWaiting | null): Promise<HeldMember | null> {
  if (why?.reason !== 'due_later' || why.step?.kind !== 'batch') {
    return null;
  }

  try {
    const [member] = (await jobs.list({ batchOf: id, states: ['queued'] }, { limit: 1 })).jobs;
    const waitsFor = member && obstacles[(await jobs.whyWaiting(member.id)).reason];
    return member && waitsFor ? { id: member.id, waitsFor } : null;
  } catch (error) {
    if (error instanceof QueryTooSlowError) return null;
    throw error;
  }
}

/** How many of its `maxAttempts` a job has used. Waits and resurrections refund attempts by raising `attemptLimit`. */
export function usedAttempts({ attemptCount, attemptLimit, maxAttempts }: JobSnapshot): number {
  return attemptCount - (attemptLimit - maxAttempts);
}

/** Like `cancel()`, but tells an interrupted job that is now cancelled from one that stays as it was. */
export async function cancelOrWithdraw(
  jobs: Pick<Control, 'cancel'> & { get(id: string): Promise<Pick<JobSnapshot, 'state'> | null> },
  ...[id, options]: Parameters<Control['cancel']>
) {
  const answer = await jobs.cancel(id, options);
  return answer === 'finished' && (await jobs.get(id))?.state === 'cancelled' ? 'withdrawn' : answer;
}
