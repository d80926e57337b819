import type { Logger } from '../basics/logger.ts';
import type { SettableClock } from '../basics/settable-clock.ts';
import { keepOverridden } from './keep.ts';
import { checkedSubmission, delayedFrom, type Submission } from './submission.ts';

/**
 * Returns the function that validates submissions before they are stored. A definition's `create()` computes a `delay`
 * from the wall clock; while a test has frozen the clock, it is recomputed from the frozen time. The result is cached,
 * so that resubmitting the same submission gives the same `notBefore`, and doesn't conflict with the stored job.
 */
export function acceptedBy(clock: SettableClock, logger: Logger): (value: unknown) => Submission {
  const delayed = new WeakMap<Submission, Submission>();
  const warnedNames = new Set<string>();

  return value => {
    const submission = checkedSubmission(value);
    if (keepOverridden in submission && !warnedNames.has(submission.name)) {
      warnedNames.add(submission.name);
      warnOfKeep(logger, submission);
    }
    if (clock.isStopped && !delayed.has(submission)) {
      delayed.set(submission, delayedFrom(submission, clock.now()));
    }

    return delayed.get(submission) ?? submission;
  };
}

/** BullMQ's `jobId` with `removeOnComplete` can be reused once the job has finished, and `id` can't. */
function warnOfKeep(logger: Logger, { name, scope, id }: Submission): void {
  logger.warn(
    { event: 'keep_overridden', name, scope, id },
    `${name} has \`keep: 'nothing'\`, but a job with an \`id\` is kept, so that id won't run again until its retention ends. ` +
      "For a reusable key, use `dedupe: { key }`. If the job must run only once, pass `keep: 'job'` with the `id`.",
  );
}
