import { msBetween } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { isFinished } from '../../core/job/states.ts';
import { boundToCaller } from '../../core/loops/async-context.ts';
import { signalOf, withLinkedSignal } from '../../core/loops/linked-signal.ts';
import { stoppable } from '../../core/loops/stoppable.ts';
import { unlessAborted } from '../../core/loops/waiting.ts';
import { hasChanged, pollIntervalMs, type JobPoll } from './job-poll.ts';

/**
 * Yields a job's snapshot, and then each change until it has finished. It polls and listens only during a `next()`, so
 * an abandoned iterator needs no cleanup.
 *
 * @throws InvalidOptionError
 */
export function watchJob(
  poll: JobPoll,
  readFirst: () => Promise<JobSnapshot | null>,
  options: { readonly signal?: AbortSignal | undefined },
): AsyncGenerator<JobSnapshot, void, undefined> {
  const signal = signalOf(options);
  if (options instanceof AbortSignal) {
    throw new InvalidOptionError('options', 'be `{ signal }`, not the signal itself', options);
  }

  // The tenant is that of the `watch()` call, wherever `next()` is called from.
  const read = boundToCaller((seen: JobSnapshot | null, stopped: AbortSignal) => {
    // A watch that begins during a shutdown still gets one snapshot, or its job would seem to be missing.
    const shutdown = seen === null ? undefined : poll.running.watchesEnd;

    return withLinkedSignal([signal, stopped, shutdown], async (ended, controller) => {
      if (ended.aborted) {
        return undefined;
      }

      const stopListening = poll.jobs.beforeClose(async () => controller.abort());
      return (seen === null ? unlessAborted(readFirst(), ended) : nextChange(poll, seen, ended)).finally(stopListening);
    });
  });

  return stoppable(async function* (stopped) {
    for (let job = await read(null, stopped); job; job = await read(job, stopped)) {
      yield job;
      if (isFinished(job.state)) return;
    }
  });
}

/** Returns undefined if the job is gone, or the watch has ended. */
async function nextChange(poll: JobPoll, seen: JobSnapshot, ended: AbortSignal): Promise<JobSnapshot | undefined> {
  let readAt = poll.timers.now();

  while (!poll.jobs.isClosed()) {
    try {
      const job = (await poll.next(seen, pollIntervalMs, ended)) ?? (await poll.readAlone(seen, ended));
      if (job === undefined || hasChanged(job, seen)) {
        return job;
      }
      readAt = poll.timers.now();
    } catch (error) {
      if (!poll.jobs.isClosed() && msBetween(readAt, poll.timers.now()) >= poll.jobs.retryForMs) {
        throw error;
      }
    }
  }

  return undefined;
}
