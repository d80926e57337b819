import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { eventAttempt, type EventAttempt } from '../../core/events/events.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';

/** Returns claimed attempts whose handlers never started to the queue. */
export async function release(
  store: Pick<JobStore, 'release'>,
  attempts: ReadonlyArray<AttemptRef & EventAttempt>,
  events: EventStream,
): Promise<void> {
  if (attempts.length === 0) {
    return;
  }

  const answers = await store.release(attempts);
  if (events.isHeard) {
    attempts
      .filter((_, index) => answers[index] === 'released' || answers[index] === 'cancelled')
      .forEach(attempt => events.emit({ event: 'attempt_released', ...eventAttempt(attempt) }));
  }
}
