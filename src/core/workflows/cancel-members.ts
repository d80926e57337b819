import type { JobKey } from '../basics/job-key.ts';
import type { Logger } from '../basics/logger.ts';
import type { DoneBy } from '../contracts/audit-queries.ts';
import type { BriefWait } from '../contracts/step-store.ts';
import type { Store } from '../contracts/store.ts';
import { emitCancelled, isCancelled, type EventEmitter } from '../events/event-stream.ts';
import type { CancelledBy, Canceller } from '../job/calling-attempt.ts';
import { cancelRows } from '../job/cancel-job.ts';
import { readStored } from '../job/stored-fields.ts';
import { nextTurn } from '../loops/waiting.ts';

export interface MemberStores {
  readonly jobs: Pick<Store, 'get' | 'cancelAll' | 'noteCall' | 'steps'>;
  readonly events: EventEmitter;
}

/** The stores of a call that cancels jobs. */
export interface CancelStores extends MemberStores {
  readonly logger: Logger;
  /** Set if `jobs` is in the caller's transaction. Runs `work` after its commit, with stores outside it. */
  readonly afterCommit?: (work: (stores: CancelStores) => Promise<void>) => void;
}

export interface MemberCancel extends DoneBy, BriefWait, CancelledBy {
  readonly reason?: string | undefined;
}

export interface CancelledMembers {
  /** How many members this call has cancelled, or asked to stop. */
  readonly changed: number;
  /** `incomplete`: some may not be cancelled yet. `stopping`: all are, but some are still running. */
  readonly status: 'incomplete' | 'stopping' | 'ended';
}

/** A cancel that yields after each page of members, so that its caller can pause it. */
type Pages = AsyncGenerator<void, CancelledMembers>;

/**
 * Follows a call that has cancelled these jobs. The members get transactions of their own, because a batch can have
 * 100,000. Never rejects: the cancel has committed, and has marked the owners for maintenance.
 */
export async function afterCancel(
  stores: CancelStores,
  cancelled: readonly JobKey[],
  { actor }: DoneBy,
): Promise<void> {
  if (cancelled.length > 0 && stores.afterCommit !== undefined) {
    return stores.afterCommit(outside => afterCancel(outside, cancelled, { actor }));
  }

  try {
    for (const [scope, keys] of Map.groupBy(cancelled, key => key.scope)) {
      const ids = keys.map(key => key.id);
      for (const id of await stores.jobs.steps.batches.ownersAmong(scope, ids)) {
        await runToEnd(finishCancel(stores, { scope, id }, { actor }));
      }
    }
  } catch (error) {
    stores.logger.warn(
      { event: 'resolve_committed_failed', error },
      'could not cancel the batch members of a cancelled job; the next maintenance run will cancel them',
    );
  }
}

/** Cancels the members of a job, unless its cancel was rolled back, or it has been retried since. */
export async function* finishCancel(stores: MemberStores, owner: JobKey, how: MemberCancel): Pages {
  const job = await stores.jobs.get(owner);
  if (job?.cancelRequestedAt) {
    const canceller = await cancellerOf(stores.jobs, owner);
    return yield* cancelPages(stores, owner, { ...how, reason: job.cancelReason ?? undefined, canceller });
  }

  await stores.jobs.steps.batches.unmarkOwner(owner);
  return { changed: 0, status: 'ended' };
}

async function cancellerOf({ steps }: MemberStores['jobs'], job: JobKey): Promise<Canceller | undefined> {
  const [row] = await steps.historyIfReadable(job, cancelRows.cancelled);
  return readStored(row?.value, value => value as Canceller | null) ?? undefined;
}

async function isStillRunning(jobs: MemberStores['jobs'], { scope, id, attempt }: Canceller): Promise<boolean> {
  const job = await jobs.get({ scope, id });
  return job?.state === 'running' && job.attemptCount === attempt;
}

/** Cancels the members of a job that has finished, or has a cancel request. */
export function cancelMembers(stores: MemberStores, owner: JobKey, how: MemberCancel): Promise<CancelledMembers> {
  return runToEnd(cancelPages(stores, owner, how));
}

export async function runToEnd(pages: Pages, signal?: AbortSignal): Promise<CancelledMembers> {
  for (;;) {
    const { done, value } = await pages.next();
    if (done) return value;
    if (signal?.aborted) return { changed: 0, status: 'incomplete' };
  }
}

/**
 * Cancels the members of a job's batches at any depth, also below members that have succeeded. It reads a member's
 * batches only after cancelling it: a cancel request refuses the checkpoints that add members, so those are complete.
 */
async function* cancelPages({ jobs, events }: MemberStores, { scope, id: rootId }: JobKey, how: MemberCancel): Pages {
  const { batches } = jobs.steps;
  const owners = new Set([rootId]);
  let [changed, isStopping, isComplete] = [0, false, true];
  const { canceller } = how;
  let callId: string | null | undefined;

  for (const id of owners) {
    for await (const members of batches.releasedMembers({ scope, id })) {
      const keys = members.filter(({ status }) => status === 'uncancelled').map(({ id }) => ({ scope, id }));
      // A cancel request would roll back the canceller's next transaction. The mark stays, in case it doesn't succeed.
      const own = canceller?.scope === scope ? keys.findIndex(key => key.id === canceller.id) : -1;
      if (own >= 0 && (await isStillRunning(jobs, canceller!))) {
        keys.splice(own, 1);
        isComplete = false;
      }
      if (keys.length > 0 && how.actor) {
        const details = { filter: { batchOf: rootId } };
        callId ??= await jobs.noteCall({ actor: how.actor, action: 'cancel', scope, details });
      }

      const answers = await jobs.cancelAll(keys, { ...how, callId: callId ?? undefined });
      keys.forEach((key, index) => emitCancelled(events, key, answers[index]!, how));
      changed += answers.filter(isCancelled).length;
      isStopping ||= answers.includes('requested') || members.some(({ status }) => status === 'stopping');
      isComplete &&= !(how.waitsBriefly && answers.includes('not_found'));

      const ids = members.map(member => member.id);
      (await batches.ownersAmong(scope, ids)).forEach(owner => owners.add(owner));
      // SQLite is synchronous: yield to the event loop between pages.
      await nextTurn();
      yield;
    }
  }
  if (!isComplete) return { changed, status: 'incomplete' };

  for (const id of owners) await batches.unmarkOwner({ scope, id });
  return { changed, status: isStopping ? 'stopping' : 'ended' };
}
