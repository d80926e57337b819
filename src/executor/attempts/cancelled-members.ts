import { microsOf, microsOfMs, msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ExecutorStore } from '../../core/contracts/executor-contract.ts';
import { emitCancelled, type EventEmitter } from '../../core/events/event-stream.ts';
import { attemptFields } from '../../core/events/events.ts';
import { cancellingMembersSince, cancelRows } from '../../core/job/cancel-job.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { activeStates } from '../../core/job/states.ts';
import { batchOwners, markOwners, pagesOf } from '../../core/stores/workflow-members.ts';

/** A member that ignores its cancel request may be one that only the cancel job can stop, so the wait has an end. */
const longestWaitMs = 300_000;
/** After this time, a `cancelWorkflow()` that hasn't reached all members counts as crashed. */
const takeOverAfterMs = 30_000;
const shortestDelayMs = 250;
const longestDelayMs = 5000;

interface Parts {
  readonly store: ExecutorStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventEmitter;
}

/** `ended`: no member is active. `active`: some are, but the cancel job doesn't wait for them. */
export type MemberStatus = 'ended' | 'active' | { readonly snoozeUntil: Micros };

/** Keeps a cancel job (`onCancel`) from overtaking the batch members, at any depth, that were cancelled with its workflow. */
export class CancelledMembers {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Call before the handler. A failed read snoozes the job, which may have no attempt to spare. */
  async statusFor(attempt: Attempt, signal: AbortSignal): Promise<MemberStatus> {
    const { clock, logger } = this.#parts;
    try {
      return await this.#statusOf(workflowOf(attempt), signal);
    } catch (error) {
      logger.error(
        { event: 'checkpoint_failed', ...attemptFields(attempt), error },
        "could not read the batches of an `onCancel` job's workflow; retrying",
      );
      return { snoozeUntil: clock.now() + microsOfMs(longestDelayMs) };
    }
  }

  /** Call after the handler has returned, if the status was `active`. A failed read counts as an active member. */
  async warnIfActive(attempt: Attempt): Promise<void> {
    if (await this.#hasActiveMember(workflowOf(attempt)).catch(() => true)) {
      this.#parts.logger.warn(
        { event: 'batch_still_running', ...attemptFields(attempt), workflowId: attempt.failure!.id },
        "an `onCancel` job has ended while members of its workflow's batches can still take effect, so undo those " +
          'yourself; to prevent this, call `cancelWorkflow(job.failure.id)` in it, and pass `job.signal` in the members',
      );
    }
  }

  async #statusOf(workflow: JobKey, signal: AbortSignal): Promise<MemberStatus> {
    const { store, clock } = this.#parts;
    if ((await store.steps.batches.ownersAmong(workflow.scope, [workflow.id])).length === 0) return 'ended';

    // Before the members: `cancelWorkflow()` removes the mark when it has cancelled the last one.
    const ownMark = await this.#markOf(workflow);
    const markedAt = ownMark ?? (await this.#recentMarkAbove(workflow));
    if (ownMark !== null && msBetween(ownMark, clock.now()) >= takeOverAfterMs) {
      await this.#finishCancellation(workflow, signal);
    }

    let status: MemberStatus = 'ended';
    for await (const members of this.#activeMembers(workflow)) {
      const requests = members.flatMap(job => (job.cancelRequestedAt ? microsOf(job.cancelRequestedAt) : []));
      if (requests.length < members.length) return markedAt === null ? 'active' : this.#snoozeSince(markedAt);

      const newest = Math.max(...requests);
      if (msBetween(newest, clock.now()) < longestWaitMs) return this.#snoozeSince(newest);
      status = 'active';
    }
    return status;
  }

  async #markOf(workflow: JobKey): Promise<Micros | null> {
    return cancellingMembersSince((await this.#parts.store.steps.history(workflow, cancelRows.declared))[0]);
  }

  /** A member has no mark of its own if it stages its first batch between `cancelWorkflow()`'s read and its cancel. */
  async #recentMarkAbove({ scope, id }: JobKey): Promise<Micros | null> {
    const { store, clock } = this.#parts;
    const owners = new Set(await store.steps.batches.ownersOf(scope, id));

    for (const owner of owners) {
      const markedAt = await this.#markOf({ scope, id: owner });
      if (markedAt !== null && msBetween(markedAt, clock.now()) < longestWaitMs) return markedAt;
      (await store.steps.batches.ownersOf(scope, owner)).forEach(above => owners.add(above));
    }
    return null;
  }

  async #finishCancellation(workflow: JobKey, signal: AbortSignal): Promise<void> {
    const { store, events } = this.#parts;
    const how = { reason: (await store.get(workflow))?.cancelReason ?? undefined };
    const marked = [workflow];

    for await (const members of this.#activeMembers(workflow)) {
      if (signal.aborted) return;

      marked.push(...(await markOwners(store, workflow.scope, members)));
      const keys = members.map(({ scope, id }) => ({ scope, id }));
      const answers = await store.cancelAll(keys, how);
      members.forEach((job, index) => job.cancelRequestedAt ?? emitCancelled(events, job, answers[index]!, how));
    }
    for (const key of marked) await store.steps.markCancellingMembers(key, false);
  }

  async #hasActiveMember(workflow: JobKey): Promise<boolean> {
    return !(await this.#activeMembers(workflow).next()).done;
  }

  /** Yields no empty page. */
  async *#activeMembers(workflow: JobKey): AsyncGenerator<JobSnapshot[]> {
    const { store } = this.#parts;
    for await (const batchOf of batchOwners(store, workflow)) {
      for await (const members of pagesOf(store, { scope: workflow.scope, batchOf, states: activeStates })) {
        if (members.length > 0) yield members;
      }
    }
  }

  /** Most members end within moments, and each snooze stores an attempt, so the delay grows with the wait. */
  #snoozeSince(start: Micros): MemberStatus {
    const now = this.#parts.clock.now();
    const delayMs = Math.min(Math.max(msBetween(start, now) / 2, shortestDelayMs), longestDelayMs);

    return { snoozeUntil: now + microsOfMs(Math.round(delayMs)) };
  }
}

function workflowOf({ scope, failure }: Attempt): JobKey {
  return { scope, id: failure!.id };
}
