import type { EventStream } from '../../core/events/event-stream.ts';
import { eventAttempt, type EventAttempt } from '../../core/events/events.ts';
import type { FailureReason } from '../../core/job/states.ts';
import type { AttemptRef } from '../../core/contracts/attempt.ts';
import { isRecovered } from '../../core/stores/attempt-status.ts';
import type { JobStore, RecoverAnswer, Recovered } from '../../core/contracts/job-store.ts';

/** Ends attempts that no executor is running any more, and applies each job's `onInterrupt` policy. */
export async function recover(
  store: Pick<JobStore, 'recover'>,
  attempts: ReadonlyArray<AttemptRef & EventAttempt>,
  reason: FailureReason,
  events: EventStream,
): Promise<RecoverAnswer[]> {
  if (attempts.length === 0) {
    return [];
  }

  const answers = await store.recover(attempts, { requeue: 'declared', reason });
  for (const [index, answer] of answers.entries()) {
    if (answer === 'attempt_missing') {
      events.emit({ event: 'attempt_missing', ...eventAttempt(attempts[index]!) });
    } else if (isRecovered(answer)) {
      emitRecovered(events, { attempt: attempts[index]!, state: answer }, reason);
    }
  }

  return answers;
}

export function emitRecovered(
  events: EventStream,
  { attempt, state }: { readonly attempt: EventAttempt; readonly state: Recovered['state'] },
  failureReason: FailureReason,
): void {
  if (events.hears(state)) {
    // If a cancel was requested first, it is the reason why the job ended.
    const reason = state === 'cancelled' ? 'cancel_requested' : failureReason;
    events.emit({ event: 'attempt_recovered', ...eventAttempt(attempt), state, failureReason: reason });
  }
}
