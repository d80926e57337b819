/**
 * `cancelled`: it won't start, or was already cancelled. `requested`: it is running. `finished`: too late to cancel.
 */
export type CancelAnswer = 'cancelled' | 'requested' | 'finished' | 'not_found';

/** `awaiting`: it waits for its parents again. `parents_not_succeeded`: one failed, was cancelled or was deleted. */
export type RetryAnswer =
  'queued' | 'awaiting' | 'no_starts_left' | 'not_finished' | 'succeeded' | 'parents_not_succeeded' | 'not_found';

/** Like `RetryAnswer`, except that a resurrected job always has attempts left. */
export type ResurrectAnswer = Exclude<RetryAnswer, 'no_starts_left'>;

/** `succeeded`: it has succeeded, now or earlier. `cancelled`: it stays cancelled. */
export type MarkSucceededAnswer = 'succeeded' | 'cancelled' | 'not_finished' | 'not_found';

/** `due`: it is queued, and due now. */
export type RunNowAnswer = 'due' | 'not_queued' | 'not_found';
