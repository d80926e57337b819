import { microsOf, microsOfMs, msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { EventEmitter } from '../../core/events/event-stream.ts';
import { attemptFields } from '../../core/events/events.ts';
import { sleep } from '../../core/loops/waiting.ts';
import { finishCancel, runToEnd } from '../../core/workflows/cancel-members.ts';
import type { RunningAttempt } from './running-attempt.ts';

const shortestDelayMs = 250;
const longestDelayMs = 5000;
/** After this time, the members are checked only once a minute, and each check logs a warning. */
const warnAfterMs = 300_000;
const maxRunningJobs = 1000;

interface Parts {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventEmitter;
}

/**
 * Keeps a cancel job (`onCancel`) from overtaking the batch members of its workflow, or its running failure
 * job. It also cancels the members that a crash, an operator's retry or an older release has left. Call it before the handler.
 *
 * @returns until when to snooze the job; null if it may start
 */
export async function snoozeForMembers(parts: Parts, { attempt, signal }: RunningAttempt): Promise<Micros | null> {
  const { store, clock, logger, events } = parts;
  const workflow = { scope: attempt.scope, id: attempt.failure!.id };

  try {
    if (await hasRunningFailureJob(store, workflow)) return clock.now() + microsOfMs(1000);
    if ((await store.steps.batches.ownersAmong(workflow.scope, [workflow.id])).length === 0) return null;

    const pages = finishCancel({ jobs: store, events }, workflow, { waitsBriefly: true });
    if ((await runToEnd(pages, signal)).status === 'ended') return null;

    const cancelledAt = (await store.get(workflow))?.finishedAt;
    return clock.now() + microsOfMs(nextDelayMs(parts, attempt, cancelledAt ? microsOf(cancelledAt) : clock.now()));
  } catch (error) {
    // The job may have no attempt to spare.
    logger.error(
      { event: 'checkpoint_failed', ...attemptFields(attempt), error },
      "could not cancel the batch members of an `onCancel` job's workflow; retrying",
    );
    return clock.now() + microsOfMs(longestDelayMs);
  }
}

/**
 * A failure job may be compensating too, and two at once could both find something to undo. No index leads from a job to
 * its failure jobs, but few jobs are running.
 */
async function hasRunningFailureJob(store: Store, { scope, id }: JobKey): Promise<boolean> {
  const running = await store.list({ scope, states: ['running'] }, { after: null, limit: maxRunningJobs });
  const ofBothKinds = await store.cancelJobsAmong(
    running.map(({ job }) => job),
    true,
  );
  const cancelJobs = new Set((await store.cancelJobsAmong(ofBothKinds)).map(key => key.id));

  for (const key of ofBothKinds.filter(each => !cancelJobs.has(each.id))) {
    if ((await store.details(key))?.failure?.id === id) return true;
  }
  return false;
}

/** For a failure job that has called `cancelWorkflow()`, and compensates next. Throws on an abort. */
export async function waitForMembers(parts: Parts, run: RunningAttempt, haveEnded: () => Promise<boolean>) {
  const since = parts.clock.now();

  // The job's `timeout` is meant for its own work, and may be shorter than a member's.
  run.pauseTimeout();
  try {
    do {
      await sleep(nextDelayMs(parts, run.attempt, since), run.signal);
      run.signal.throwIfAborted();
    } while (!run.hasEnded && !(await haveEnded()));
  } finally {
    run.resumeTimeout(parts.clock.now());
  }
}

/** Most members end within moments, and each snooze stores an attempt, so the delay grows with the wait. */
function nextDelayMs({ clock, logger }: Parts, attempt: Attempt, since: Micros): number {
  const waitedMs = msBetween(since, clock.now());
  if (waitedMs < warnAfterMs) {
    return Math.round(Math.min(Math.max(waitedMs / 2, shortestDelayMs), longestDelayMs));
  }

  logger.warn(
    { event: 'batch_still_running', ...attemptFields(attempt), workflowId: attempt.failure!.id },
    'a compensation has waited five minutes for the cancelled batch members of its workflow to end; pass ' +
      '`job.signal` in the members, or give them a `timeout`',
  );
  return 60_000;
}
