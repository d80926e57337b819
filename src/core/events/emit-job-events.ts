import type { EventStream } from './event-stream.ts';
import type { EventJob } from './events.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { DoneBy } from '../contracts/audit-queries.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { CancelAnswer, MarkSucceededAnswer, ResurrectAnswer, RetryAnswer } from '../contracts/operator-answers.ts';
import type { Resurrection } from '../contracts/repair.ts';
import type { JobStore } from '../contracts/job-store.ts';

/** Emits events immediately, or after the commit of the transaction that they belong to. */
export type EventEmitter = Pick<EventStream, 'isHeard' | 'emit'>;

/** Emits `job_staged` for each new job. Call it after the commit. */
export function emitStaged(events: EventStream, jobs: readonly JobSnapshot[]): void {
  if (events.isHeard) {
    for (const { scope, id, name, version, queue, state } of jobs) {
      events.emit({ event: 'job_staged', scope, id, name, version, queue, state });
    }
  }
}

/** Cancels a job, and emits `cancel_requested`. */
export async function cancelAndEmit(
  store: Pick<JobStore, 'cancel'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  options: NonNullable<Parameters<JobStore['cancel']>[1]>,
): Promise<CancelAnswer> {
  const answer = await store.cancel({ scope, id }, options);
  emitCancelled(events, { scope, id }, answer, options);

  return answer;
}

/** Emits `cancel_requested` only if the store's `answer` is `cancelled` or `requested`. */
export function emitCancelled(
  events: EventEmitter,
  { scope, id }: JobKey,
  answer: CancelAnswer,
  { reason = null, actor }: { readonly reason?: string | null } & DoneBy,
): void {
  if (events.isHeard && isCancelled(answer)) {
    events.emit({ event: 'cancel_requested', scope, id, answer, reason, actor: actor ?? null });
  }
}

/** Requeues a finished job, and emits `job_retried`. */
export async function retryAndEmit(
  store: Pick<JobStore, 'retry'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  options: Parameters<JobStore['retry']>[1],
): Promise<RetryAnswer> {
  const state = await store.retry({ scope, id }, options);
  emitRetried(events, { scope, id }, state, options);

  return state;
}

export function emitRetried(
  events: EventEmitter,
  { scope, id }: JobKey,
  state: RetryAnswer | null,
  { actor }: DoneBy,
): void {
  if (events.isHeard && isRequeued(state)) {
    events.emit({ event: 'job_retried', scope, id, state, actor: actor ?? null });
  }
}

/** Requeues a finished job with a fresh set of attempts, and emits `job_resurrected`. */
export async function resurrectAndEmit(
  store: Pick<JobStore, 'resurrect'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  how: Resurrection,
): Promise<ResurrectAnswer> {
  const state = await store.resurrect({ scope, id }, how);
  emitResurrected(events, { scope, id }, state, how);

  return state;
}

export function emitResurrected(
  events: EventEmitter,
  { scope, id }: JobKey,
  state: RetryAnswer | null,
  { repair, actor }: Resurrection,
): void {
  if (events.isHeard && isRequeued(state)) {
    events.emit({ event: 'job_resurrected', scope, id, state, repaired: repair !== undefined, actor: actor ?? null });
  }
}

/** Marks a job as succeeded, and emits `job_marked_succeeded` unless it had already succeeded. */
export async function markSucceededAndEmit(
  store: Pick<JobStore, 'markSucceeded'>,
  events: EventEmitter,
  { scope, id }: JobKey,
  how: Parameters<JobStore['markSucceeded']>[1],
): Promise<MarkSucceededAnswer> {
  const answer = await store.markSucceeded({ scope, id }, how);
  if (answer !== 'marked') {
    return answer;
  }

  if (events.isHeard) {
    events.emit({ event: 'job_marked_succeeded', scope, id, resultRef: how.resultRef, actor: how.actor ?? null });
  }
  return 'succeeded';
}

export function isCancelled(answer: CancelAnswer): answer is 'cancelled' | 'requested' {
  return answer === 'cancelled' || answer === 'requested';
}

export function isRequeued(answer: RetryAnswer | null): answer is 'queued' | 'awaiting' {
  return answer === 'queued' || answer === 'awaiting';
}

/** An awaiting job with its new state, or a job that was merged into another. */
export type ResolvedJob = EventJob &
  ({ readonly state: 'queued' | 'cancelled' } | { readonly state: 'merged'; readonly into: string });

/** Returns a function that emits `job_resolved` and `job_merged`. Call it after the commit. */
export function resolvedEmitter(events: EventStream): (jobs: readonly ResolvedJob[]) => void {
  return jobs => {
    if (events.isHeard) {
      for (const job of jobs) {
        const { scope, id, name, version, queue } = job;
        events.emit(
          job.state === 'merged'
            ? { event: 'job_merged', scope, id, name, version, queue, into: job.into }
            : { event: 'job_resolved', scope, id, name, version, queue, state: job.state },
        );
      }
    }
  };
}

/** What to report of a merge: the jobs that it deleted, and the survivor if it was queued. */
export function resolvedBy(merge: {
  readonly survivor: EventJob;
  readonly patch?: { readonly state: string };
  readonly duplicates: readonly EventJob[];
  readonly replacedHolder?: EventJob;
}): ResolvedJob[] {
  const { survivor, patch, duplicates, replacedHolder } = merge;
  const deleted = replacedHolder === undefined ? duplicates : [replacedHolder, ...duplicates];

  return [
    ...deleted.map(job => ({ ...job, state: 'merged' as const, into: survivor.id })),
    ...(patch?.state === 'queued' ? [{ ...survivor, state: 'queued' as const }] : []),
  ];
}
