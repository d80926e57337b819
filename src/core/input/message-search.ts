/**
 * The internal method of `InboxControl` that searches the inbox and the outbox. An application's own implementation
 * lacks it. Registered, because the dashboard and `Jobs` may come from different module formats.
 */
export const searchMessages: unique symbol = Symbol.for('mikro-orm-jobs.searchMessages');

/** Makes `outbox.list()` order by `finishedAt`, because no index orders the sent messages by creation. */
export const byFinishTime: unique symbol = Symbol.for('mikro-orm-jobs.byFinishTime');

export type MessageSelection = IdQuery | FailureQuery | TextQuery;

export type MessageQuery = MessageSelection & {
  /**
   * Masks a key or an error before it is matched or counted. Otherwise a user could guess a secret character by
   * character. It comes with its message's content, whose secrets it may quote without a label.
   */
  readonly mask: (text: string, content?: ContentHead, kind?: 'key' | 'error') => string;
  /** The most characters to read of each message's document. @default Infinity */
  readonly headLength?: number;
};

export interface IdQuery {
  readonly by: 'id';
  readonly ids: readonly string[];
  readonly withContents?: boolean;
}

/** A message's content, or as much of it as `headLength` allows. */
export interface ContentHead {
  readonly content: string;
  readonly isCut: boolean;
}

/** Not masked. */
export interface FoundContent extends ContentHead {
  /** The consumer that has stored it; null for the outbox. */
  readonly consumer: string | null;
  readonly source?: string;
}

export interface ScanBounds {
  /** The number of rows to examine in each index range. */
  readonly depth: number;
  /** The most outgoing messages, and the most receipts, to return. */
  readonly limit: number;
}

/** Selects the unfinished receipts that have failed or are overdue. */
export interface FailureQuery extends ScanBounds {
  readonly by: 'failure';
  readonly names?: readonly string[] | undefined;
}

export interface TextQuery extends ScanBounds {
  readonly by: 'text';
  readonly text: string;
}

/** The inbox row of a message for one consumer. */
export interface ReceiptSnapshot {
  readonly id: string;
  readonly consumer: string;
  readonly name: string;
  readonly version: string;
  /** The ordering key, if the message is stored or in this database's outbox. A stored key is masked. */
  readonly key: string | null;
  /** Present if `keepDeadLetters` has stored the message, also while its replay runs. */
  readonly stored?: { readonly key: string | null; readonly isReplaying: boolean; readonly isReplayable: boolean };
  /** As in `inbox.list()`, a message that reached its broker's delivery limit counts as dead-lettered. */
  readonly state: 'processing' | 'processed' | 'failed' | 'dead_lettered';
  readonly failureCount: number;
  /** Masked. A search by text may read only its first line. */
  readonly lastError: string | null;
  /** When the backoff or the lease ends. The next attempt also needs a delivery. */
  readonly nextAttemptAt: Date | null;
  readonly receivedAt: Date;
  readonly finishedAt: Date | null;
}

export interface MessageMatches<Outgoing> {
  readonly outgoing: readonly Outgoing[];
  /** Unprocessed ones first. */
  readonly receipts: readonly ReceiptSnapshot[];
  /** Present with `withContents`. */
  readonly contents?: readonly FoundContent[];
  /** Why there may be more matches; null if there are none. */
  readonly stoppedBy: 'limit' | 'depth' | 'timeout' | null;
  /** Set if the depth left out messages that finished before this time. */
  readonly searchedTo: Date | null;
}

/** `order:42`, `Order #42`, `order-42`, `orderId=42` and `"orderId": 42`. */
const nounAndId = /^"?(\p{L}+?)(?:Id|_id)?"?(?:\s*[:=#]\s*|\s+(?=\S*\d)|[-_](?=\d+$))"?([^\s",]+)"?,?$/u;
const uuids = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
/** An id of this length, such as a UUID, identifies its entity without a noun. */
const distinctiveLength = 16;

/**
 * Reads a search text. `order:42` matches a field that is `42`, or that has both `order` and `42`, because ids, keys and
 * errors each spell an entity differently. Every matching field contains `term`, ignoring case.
 */
export function messageMatcher(text: string): { readonly term: string; readonly matches: (field: string) => boolean } {
  const [, noun = '', term = text.replace(/^#(?=\d+$)/, '')] = nounAndId.exec(text) ?? [];
  const sought = term.toLowerCase();
  // A number must be a whole word: one in ten random ids contains `42`.
  const start = /^\d/.test(sought) ? '(?<![a-z\\d])' : '';
  const end = /\d$/.test(sought) ? '(?![a-z\\d])' : '';
  const pattern = new RegExp(start + sought.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&') + end);

  const matches = (field: string) => {
    const lower = field.toLowerCase();
    const isOfNoun = lower === sought || sought.length >= distinctiveLength || lower.includes(noun.toLowerCase());
    // A short number can be a whole group of a UUID.
    return isOfNoun && pattern.test(sought.length <= 4 ? lower.replace(uuids, ' ') : lower);
  };

  return { term, matches };
}
