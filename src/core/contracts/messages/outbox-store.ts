import type { Micros } from '../../basics/time.ts';
import type { FrozenMessage } from '../../messages/message.ts';
import type { StopCode } from '../../messages/outbox-states.ts';
import type { HintListener } from '../store-hint.ts';

/**
 * The storage contract of the outbox relay, which sends stored outgoing messages. The relay decides on retries;
 * the store only writes them, and takes all times from its `Clock`, never from the database.
 */
export interface OutboxStore {
  /** @throws SchemaMissingError if the table or one of its columns is missing */
  check(): Promise<void>;
  /** Whether any message is due, even one that is blocked by an earlier message with the same ordering key. */
  isAnyDue(): Promise<boolean>;
  /**
   * Claims at most `limit` due messages under a new fencing token: either messages without a key, longest due first, or
   * the first unfinished message of each key, round-robin over the keys. A message whose outcome isn't written with
   * `settle` becomes due again some time after `leaseUntil`.
   */
  claim(request: MessageClaimRequest, onRefused?: OnRowRefused): Promise<ClaimedMessages>;
  /** Writes the outcomes of messages, except those that another relay has claimed since. Returns the written ids. */
  settle(token: string, outcomes: readonly MessageOutcome[], onRefused?: OnRowRefused): Promise<ReadonlySet<string>>;
  /** Deletes at most `limit` messages that were sent or discarded before this time, and returns how many. */
  prune(finishedBefore: Micros, limit: number, onRefused?: OnRowRefused): Promise<number>;
  /**
   * Counts the messages added and due before `before` that no relay has ever claimed; null if there are none. `since`
   * is when the oldest was added.
   */
  neverClaimed(before: Micros): Promise<{ readonly count: number; readonly since: Micros } | null>;
  /** Calls the listener after messages were committed. @returns a function that unsubscribes */
  subscribe(listener: HintListener): () => Promise<void>;
}

/** Called for a row that a constraint or trigger refuses to change. The other rows are changed without it. */
export type OnRowRefused = (id: string, error: unknown) => void;

export interface MessageClaimRequest {
  /** Whether to claim messages with an ordering key, rather than those without. */
  readonly isOrdered: boolean;
  readonly limit: number;
  readonly leaseMs: number;
  /** The ids of messages to skip. */
  readonly except?: ReadonlySet<string>;
}

export interface ClaimedMessages {
  readonly token: string;
  readonly leaseUntil: Micros;
  readonly messages: readonly StoredMessage[];
}

export interface StoredMessage extends FrozenMessage {
  /** The number of sends started, including this one. */
  readonly sendCount: number;
  readonly failureCount: number;
  readonly createdAt: Micros;
  /** Whether its last failure was that a relay's claim on it expired without an outcome. */
  readonly wasAbandoned: boolean;
}

/** The outcome of a claimed message. `wasSent`: whether the receiver may have it; if not, the send isn't counted. */
export type MessageOutcome = { readonly id: string } & (
  | { readonly state: 'sent'; readonly receipt: string | null }
  | {
      readonly state: 'pending';
      readonly nextSendAt: Micros;
      /** Null if the send didn't fail. */
      readonly error: string | null;
      readonly wasSent: boolean;
    }
  | { readonly state: 'review'; readonly stopCode: StopCode; readonly error: string | null; readonly wasSent: boolean }
);
