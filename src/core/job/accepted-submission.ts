import type { SettableClock } from '../basics/settable-clock.ts';
import { checkedSubmission, delayedFrom, type Submission } from './submission.ts';

/**
 * Returns the function that validates submissions before they are stored. A definition's `create()` computes a `delay`
 * from the wall clock; while a test has frozen the clock, it is recomputed from the frozen time. The result is cached,
 * so that resubmitting the same submission gives the same `notBefore`, and doesn't conflict with the stored job.
 */
export function acceptedBy(clock: SettableClock): (value: unknown) => Submission {
  const delayed = new WeakMap<Submission, Submission>();

  return value => {
    const submission = checkedSubmission(value);
    if (clock.isStopped && !delayed.has(submission)) {
      delayed.set(submission, delayedFrom(submission, clock.now()));
    }

    return delayed.get(submission) ?? submission;
  };
}
