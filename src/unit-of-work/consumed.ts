/**
 * The outcome of a delivery, and the reply to send to the broker.
 *
 * - `processed`: everything was committed.
 * - `already_processed`: an earlier delivery was committed, so the callback wasn't called.
 * - `failed`: everything was rolled back, and the failure was counted.
 * - `snoozed`: the callback threw a `SnoozeError`, which doesn't count as a failure.
 * - `dead_lettered`: a `PermanentError` or too many failures, in this delivery (with `error`) or an earlier one.
 * - `busy`: another delivery holds the message, or its retry isn't due yet.
 * - `lost`: the lease was lost, and everything was rolled back.
 * - `aborted`: your signal was aborted, and everything was rolled back. The message can be handled again immediately.
 */
export type Consumed =
  | { readonly outcome: 'processed' | 'already_processed'; readonly reply: 'ack' }
  | { readonly outcome: 'lost' | 'aborted'; readonly reply: 'requeue' }
  | { readonly outcome: 'busy' | 'snoozed'; readonly reply: 'requeue'; readonly retryAt: Date }
  | { readonly outcome: 'failed'; readonly reply: 'requeue'; readonly retryAt: Date; readonly error: unknown }
  | { readonly outcome: 'dead_lettered'; readonly reply: 'reject'; readonly error?: unknown };
