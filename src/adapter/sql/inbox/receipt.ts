import type { Micros } from '../../../core/basics/time.ts';

/**
 * The `last_error` after a lease has expired. It marks the message as a suspect (it may have crashed its process), so
 * the text must never change: stored rows are compared with it.
 */
export const leaseExpiredError =
  'The lease expired before the callback ended: its process crashed, was blocked or lost the database.';

/** The error that the dead-letter list shows for a message that reached its broker's delivery limit. */
export const discardedError =
  "The message reached its queue's delivery limit before it was processed, so the broker discards or dead-letters it " +
  'instead of redelivering it. Replay it, or publish it again.';

/** A delivery's lease on a message for one consumer. Every write to the row checks the fencing token. */
export interface Receipt {
  readonly messageId: string;
  readonly consumer: string;
  readonly token: string;
  readonly leaseUntil: Micros;
  /** Failures recorded before this delivery. */
  readonly failureCount: number;
  readonly lastError: string | null;
}

/**
 * The result of trying to lease a message for a consumer. `busy`: another delivery holds the lease, or the retry isn't
 * due; `until` is when that wait ends, as far as is known.
 */
export type Acquired =
  | { readonly answer: 'acquired'; readonly receipt: Receipt }
  | { readonly answer: 'busy'; readonly until: Micros }
  | { readonly answer: 'already_processed' }
  | { readonly answer: 'dead_lettered'; readonly error?: Error };
