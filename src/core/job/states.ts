/** The states of a job. Scheduled and retrying jobs are `queued`, with a later `nextRunAt`. */
export const jobStates = ['awaiting', 'queued', 'running', 'succeeded', 'failed', 'cancelled', 'interrupted'] as const;
/** The state of a job; one of `jobStates`. */
export type JobState = (typeof jobStates)[number];

/** The states of jobs that haven't finished. Only these jobs hold their unique key. */
export const activeStates = ['awaiting', 'queued', 'running'] as const satisfies readonly JobState[];
/** The states in which a job keeps the later jobs of an ordered limit key waiting. */
export const holdingStates: readonly JobState[] = [...activeStates, 'interrupted'];
/** The states in which a cancel can change a job. A `cancelled` one changes only if it was cancelled with its parent. */
export const cancellableStates: readonly JobState[] = jobStates.filter(state => state !== 'succeeded');
/** The states of finished jobs. `retry` and `resurrect` can run all but succeeded jobs again. */
export const finishedStates = [
  'succeeded',
  'failed',
  'cancelled',
  'interrupted',
] as const satisfies readonly JobState[];
/** The state of a job that is neither waiting nor running; one of `finishedStates`. */
export type FinishedState = (typeof finishedStates)[number];

/** The states of an attempt. A failed attempt is `failed` even if the job is retried; `snoozed` isn't a failure. */
export const attemptStates = ['running', 'succeeded', 'failed', 'cancelled', 'interrupted', 'snoozed'] as const;
/** The state of an attempt; one of `attemptStates`. */
export type AttemptState = (typeof attemptStates)[number];

export function isFinished(state: JobState): boolean {
  return (finishedStates as readonly JobState[]).includes(state);
}

/** After a crash or a shutdown interrupts an attempt, `hold` waits for an operator and `requeue` runs the job again. */
export type OnInterrupt = 'hold' | 'requeue';

/** Why a job or an attempt didn't succeed. These values are stable, and are stored next to the error. */
export const failureReasons = [
  'handler_error',
  'attempts_exhausted',
  'permanent_error',
  'throttled',
  'timeout',
  'retry_lifetime_expired',
  'payload_invalid',
  'result_invalid',
  'cancel_requested',
  'cancelled_by_parent',
  'lease_lapsed',
  'instance_restart',
  'shutdown',
] as const;
/** Why an attempt or a job didn't succeed; one of `failureReasons`. */
export type FailureReason = (typeof failureReasons)[number];
