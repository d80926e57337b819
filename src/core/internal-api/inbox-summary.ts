// The internal conditions and results of `jobs.inbox`. See `keys.ts`.

/** A filter's list of `ReceiptName`s. `ids` and `consumers` alone would also select their other combinations. */
export const onlyReceipts: unique symbol = Symbol.for('mikro-orm-jobs.onlyReceipts');

/** Set in a filter whose `before` only excludes what is newer than a preview, and wasn't chosen by the operator. */
export const isPreviewBound: unique symbol = Symbol.for('mikro-orm-jobs.isPreviewBound');

/** Set in a filter whose `group` includes later dead letters, so that a page shows the replays that fail again. */
export const withLaterMembers: unique symbol = Symbol.for('mikro-orm-jobs.withLaterMembers');

/** Set in the filter of `groups()`, to group by the class and code of an error instead of its text. */
export const byErrorKind: unique symbol = Symbol.for('mikro-orm-jobs.byErrorKind');

/** The most dead letters that are examined for the groups, and so also for one page of a group. */
export const maxGrouped = 10_000;

export interface ReceiptName {
  readonly id: string;
  readonly consumer: string;
}

/** `isMore`: counting has stopped early, so there may be more. */
type Count = { readonly count: number; readonly isMore: boolean };

/** How many received messages need attention. */
export interface InboxSummary {
  /** What `inbox.list()` lists. That includes a requested replay until it starts. */
  readonly deadLetters: Count;
  /** The unfinished receipts that have failed or are overdue. In an inbox of over 10,000, only the recent ones. */
  readonly failing: Count;
  /** Those of `failing` that aren't stored, and whose replay waits for a delivery. */
  readonly waitingForDelivery: Count;
  readonly replays: readonly ReplayProgress[];
  /** Present if the database role can't read the stored messages, so that `replays` may lack some. */
  readonly areReplaysHidden?: true;
}

/** The unfinished replays of one consumer and source. */
export interface ReplayProgress {
  readonly consumer: string;
  readonly source: string;
  readonly queued: number;
  readonly running: number;
  /** Failed or snoozed, and waiting for the next attempt. */
  readonly retrying: number;
  /** Whether the consumer has more replays than were counted. The uncounted ones are those that have been due longest. */
  readonly isMore: boolean;
  /** Since when the oldest has been due, if none is claimed or scheduled for a retry. Otherwise null. */
  readonly idleSince: Date | null;
}

/** See the table of states in `inbox-content.entity.ts`. */
export interface StartedReplay extends ReceiptName {
  readonly receivedAt: Date;
  /** A discard with the same filter erases only a `retrying` one. `uncertain`: the filter may or may not match it. */
  readonly status: 'retrying' | 'running' | 'uncertain';
}

/** Exact counts, for which every matching dead letter is read. */
export interface DeadLetterCounts {
  readonly matched: number;
  readonly unstored: number;
  readonly unreadable: number;
  /** Those that gave up their key, and whose replay needs `outOfOrder`. */
  readonly released: number;
}
