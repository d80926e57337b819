/**
 * The result of `cancel()`. `cancelled`: the job won't start, or was already cancelled. `requested`: it is running, and
 * its handler is asked to stop. `finished`: too late to cancel.
 */
export type CancelAnswer = 'cancelled' | 'requested' | 'finished' | 'not_found';

/**
 * The result of `retry()`. `awaiting`: the job waits for its parent jobs again. `parents_not_succeeded`: one failed,
 * was cancelled or was deleted.
 */
export type RetryAnswer =
  'queued' | 'awaiting' | 'no_starts_left' | 'not_finished' | 'succeeded' | 'parents_not_succeeded' | 'not_found';

/** Like `RetryAnswer`, except that a resurrected job always has attempts left. */
export type ResurrectAnswer = Exclude<RetryAnswer, 'no_starts_left'>;

/**
 * The result of `markSucceeded()`. `succeeded`: the job has succeeded, now or earlier. `cancelled`: it stays cancelled.
 */
export type MarkSucceededAnswer = 'succeeded' | 'cancelled' | 'not_finished' | 'not_found';

/** The result of `reschedule()`. `not_waiting`: the job is running or has finished, and nothing was changed. */
export type RescheduleAnswer = 'rescheduled' | 'not_waiting' | 'not_found';

/** The result of `runNow()`. `due`: the job is queued, and due now. */
export type RunNowAnswer = 'due' | 'not_queued' | 'not_found';
