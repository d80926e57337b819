import type { Micros } from '../basics/time.ts';
import type { FrozenMessage } from '../messages/message.ts';
import type { StopCode } from '../messages/outbox-states.ts';
import type { HintListener } from './hint-channel.ts';

/** What a relay needs from a database. Like a `JobStore` it decides nothing, and all instants come from its `Clock`. */
export interface OutboxStore {
  /** @throws SchemaMissingError where the table, or a column of it, is missing */
  check(): Promise<void>;
  /** Whether any message is due, be it behind another one of its key. */
  isAnyDue(): Promise<boolean>;
  /**
   * Takes due messages under a new token, at most `limit`: those without a key, the longest due first, or the first
   * unfinished one of each key, the keys in turns. A message that nobody settles is due again some time after
   * `leaseUntil`.
   */
  claim(request: MessageClaimRequest, onRefused?: OnRowRefused): Promise<ClaimedMessages>;
  /** Writes what became of messages, unless another relay has claimed them since. Answers the ids that it wrote. */
  settle(token: string, outcomes: readonly MessageOutcome[], onRefused?: OnRowRefused): Promise<ReadonlySet<string>>;
  /** Deletes what was sent or discarded before an instant, at most `limit`. Answers how many. */
  prune(finishedBefore: Micros, limit: number, onRefused?: OnRowRefused): Promise<number>;
  /** What no relay has ever claimed: how many, and since when the first one has waited; null if there is none. */
  neverClaimed(before: Micros): Promise<{ readonly count: number; readonly since: Micros } | null>;
  /** Calls back when messages were committed. @returns a function that ends this */
  subscribe(listener: HintListener): () => Promise<void>;
}

/** Called for a row that a constraint or trigger refuses to change. The other rows are changed without it. */
export type OnRowRefused = (id: string, error: unknown) => void;

export interface MessageClaimRequest {
  /** Whether it is for messages with a key. */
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
  /** How often sending has begun, this time included. */
  readonly sendCount: number;
  readonly failureCount: number;
  readonly createdAt: Micros;
  /** Whether its last failure was that the lease of a relay expired. */
  readonly wasAbandoned: boolean;
}

/** What became of a message. `wasSent`: whether the receiver may have it; if not, this time doesn't count. */
export type MessageOutcome = { readonly id: string } & (
  | { readonly state: 'sent'; readonly receipt: string | null }
  | {
      readonly state: 'pending';
      readonly nextSendAt: Micros;
      /** Null: it didn't fail. */
      readonly error: string | null;
      readonly wasSent: boolean;
    }
  | { readonly state: 'review'; readonly stopCode: StopCode; readonly error: string | null; readonly wasSent: boolean }
);
