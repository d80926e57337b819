import type { Micros } from '../../../core/basics/time.ts';

/** The `last_error` after a lease has expired. It marks the receipt as a suspect, so the text must never change. */
export const lapsedError =
  'The lease expired before the callback ended: its process crashed, was blocked or lost the database.';

/** The error with which a receipt is listed after `markDiscarded`. */
export const discardedError =
  "The message reached its queue's delivery limit before it was processed, so the broker discards or dead-letters it " +
  'instead of redelivering it. Replay it, or publish it again.';

/** A message held for one consumer by this delivery. Every write to its row carries the token. */
export interface Receipt {
  readonly messageId: string;
  readonly consumer: string;
  readonly token: string;
  readonly leaseUntil: Micros;
  /** Failures recorded before this delivery. */
  readonly failureCount: number;
  readonly lastError: string | null;
}

/** `busy`: held by another delivery, or not due; `until` says how long at most, as far as is known. */
export type Acquired =
  | { readonly answer: 'acquired'; readonly receipt: Receipt }
  | { readonly answer: 'busy'; readonly until: Micros }
  | { readonly answer: 'already_processed' }
  | { readonly answer: 'dead_lettered'; readonly error?: Error };
