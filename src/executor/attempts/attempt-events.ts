import type { Attempt, Settlement } from '../../core/contracts/attempt.ts';
import { attemptFields, eventAttempt, type JobsEvent } from '../../core/events/events.ts';
import type { JobState } from '../../core/job/states.ts';
import { dateOf, msBetween, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { EventStream } from '../../core/events/event-stream.ts';

/** An attempt that has ended and whose settlement (the outcome to record) is yet to be stored. */
export interface Ended {
  readonly attempt: Attempt;
  readonly settlement: Settlement;
  readonly endedAt: Micros;
}

export function emitStarted(events: EventStream, attempt: Attempt, executorId: string): void {
  if (events.isHeard) {
    events.emit({ event: 'attempt_started', ...eventAttempt(attempt), executorId, waitMs: waitMsOf(attempt) });
  }
}

export function settledEvent({ attempt, settlement, endedAt }: Ended, state: JobState): JobsEvent<'attempt_settled'> {
  return {
    event: 'attempt_settled',
    ...eventAttempt(attempt),
    outcome: settlement.outcome,
    state,
    failureReason: 'failureReason' in settlement ? settlement.failureReason : null,
    error: 'error' in settlement ? settlement.error : null,
    // If a cancel was committed first, the job has no next run.
    nextRunAt: 'nextRunAt' in settlement && state === 'queued' ? dateOf(settlement.nextRunAt) : null,
    trace: attempt.trace,
    waitMs: waitMsOf(attempt),
    runMs: msBetween(attempt.startedAt, endedAt),
  };
}

export function logUndecided(logger: Logger, attempt: Attempt, error: unknown): void {
  logger.error(
    { event: 'attempt_undecided', ...attemptFields(attempt), error },
    'could not determine the outcome of an attempt; the job stays running',
  );
}

function waitMsOf({ scheduledFor, startedAt }: Attempt): number {
  return msBetween(scheduledFor, startedAt);
}
