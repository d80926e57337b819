import { microsOf, microsOfMs, msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { emitCancelled, type EventEmitter } from '../../core/events/event-stream.ts';
import { attemptFields } from '../../core/events/events.ts';
import { cancellingMembersSince, cancelRows } from '../../core/job/cancel-job.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { activeStates, isFinished } from '../../core/job/states.ts';
import { setNodeTimer, sleep } from '../../core/loops/waiting.ts';
import { batchOwners, pagesOf } from '../../core/rules/workflow-members.ts';
import type { RunningAttempt } from './running-attempt.ts';

/** A member that ignores its cancel request may be one that only the cancel job can stop, so the wait has an end. */
const longestWaitMs = 300_000;
/** After this time, a `cancelWorkflow()` that hasn't reached all members counts as crashed. */
const takeOverAfterMs = 30_000;
const warnAfterMs = 5000;
const shortestDelayMs = 250;
const longestDelayMs = 5000;

interface Parts {
  readonly store: Store;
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

  /** For a handler that has cancelled the members itself. Throws on an abort, so that it can't overtake them. */
  async waitInHandler(run: RunningAttempt): Promise<void> {
    const { clock, logger } = this.#parts;
    const cancelWarning = setNodeTimer(warnAfterMs, () => {
      logger.warn(
        { event: 'batch_still_running', ...attemptFields(run.attempt), workflowId: run.attempt.failure!.id },
        "`cancelWorkflow()` in a cancel job or failure job is waiting for running members of its workflow's batches, " +
          'for up to five minutes; pass `job.signal` in the members, and if this job stops them, do so before this call',
      );
    });

    // The job's `timeout` is meant for its own work, and may be shorter than a member's.
    run.pauseTimeout();
    try {
      while (!run.hasEnded) {
        const status = await this.statusFor(run.attempt, run.signal);
        if (typeof status === 'string') return;

        run.signal.throwIfAborted();
        await sleep(msBetween(clock.now(), status.snoozeUntil), run.signal);
      }
    } finally {
      cancelWarning();
      run.resumeTimeout(clock.now());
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
    const mark = await this.#markOver(workflow);
    if (mark !== null && msBetween(mark.at, clock.now()) >= takeOverAfterMs) {
      await this.#finishCancellation(workflow, signal);
      // The cancel jobs of other descendants still need an ancestor's mark.
      if (mark.id === workflow.id && !signal.aborted) await store.steps.markCancellingMembers(workflow, false);
    }

    let status: MemberStatus = 'ended';
    for await (const members of this.#activeMembers(workflow)) {
      const requests = members.flatMap(job => (job.cancelRequestedAt ? microsOf(job.cancelRequestedAt) : []));
      if (requests.length < members.length) return mark === null ? 'active' : this.#snoozeSince(mark.at);

      const newest = Math.max(...requests);
      if (msBetween(newest, clock.now()) < longestWaitMs) return this.#snoozeSince(newest);
      status = 'active';
    }
    return status;
  }

  /** The mark of a `cancelWorkflow()` of this job, or of one of its ancestors. */
  async #markOver({ scope, id: workflowId }: JobKey): Promise<{ id: string; at: Micros } | null> {
    const { store } = this.#parts;
    const ids = new Set([workflowId]);

    for (const id of ids) {
      const at = cancellingMembersSince((await store.steps.history({ scope, id }, cancelRows.declared))[0]);
      // A job that runs on has been resurrected since, or the call has failed before its cancel.
      if (at !== null && !isRunningOn(await store.get({ scope, id }))) return { id, at };
      for (const state of ['open', 'done'] as const) {
        (await store.steps.batches.ownersOf(scope, id, state)).forEach(owner => ids.add(owner));
      }
    }
    return null;
  }

  async #finishCancellation(workflow: JobKey, signal: AbortSignal): Promise<void> {
    const { store, events } = this.#parts;
    const how = { reason: (await store.get(workflow))?.cancelReason ?? undefined };

    for await (const page of this.#activeMembers(workflow)) {
      const members = page.filter(isRunningOn);
      if (signal.aborted) return;
      if (members.length === 0) continue;

      const keys = members.map(({ scope, id }) => ({ scope, id }));
      const answers = await store.cancelAll(keys, how);
      members.forEach((job, index) => emitCancelled(events, job, answers[index]!, how));
    }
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

function isRunningOn(job: JobSnapshot | null): boolean {
  return job !== null && !isFinished(job.state) && job.cancelRequestedAt === null;
}

function workflowOf({ scope, failure }: Attempt): JobKey {
  return { scope, id: failure!.id };
}
