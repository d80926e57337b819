import type { Message } from '../../messages/message.ts';
import type { OutboxState, StopCode } from '../../messages/outbox-states.ts';
import type { DoneBy } from '../audit-queries.ts';
import type { MessagePosition } from './message-position.ts';

/** A snapshot of an outgoing message, without its content. */
export interface OutboxMessageSnapshot extends Omit<Message, 'content'> {
  readonly destination: string | null;
  readonly key: string | null;
  readonly state: OutboxState;
  /** Why it is in the state `review` (waiting for an operator, or discarded by one); otherwise null. */
  readonly stopCode: StopCode | null;
  /** Whether the receiver may have the message although it isn't `sent`, because a send had an unknown outcome. */
  readonly mayHaveArrived: boolean;
  readonly sendCount: number;
  readonly failureCount: number;
  readonly lastError: string | null;
  /** When it is next sent; null if it won't be. */
  readonly nextSendAt: Date | null;
  readonly sendBefore: Date | null;
  /** The string that the transport returned when the receiver accepted the message. */
  readonly receipt: string | null;
  readonly correlationId: string | null;
  /** Who resent or discarded it last. */
  readonly changedBy: string | null;
  readonly createdAt: Date;
  /** When it was sent or discarded. */
  readonly finishedAt: Date | null;
}

/** Selects outgoing messages. All conditions must hold. */
export interface OutboxFilter {
  readonly ids?: readonly string[];
  readonly states?: readonly OutboxState[];
  /** Why they are in `review`. */
  readonly reasons?: readonly StopCode[];
  readonly names?: readonly string[];
  readonly destinations?: readonly string[];
  readonly keys?: readonly string[];
  /** Added at or after this time. */
  readonly createdFrom?: Date;
  /** Added before this time. */
  readonly createdBefore?: Date;
}

/** The number of unsent messages, and their lag. */
export interface OutboxCounts {
  /** Waiting to be sent, or being sent. */
  readonly pending: number;
  /** Waiting for an operator. */
  readonly review: number;
  /** How long ago the earliest `nextSendAt` of the pending messages passed, in ms. */
  readonly lagMs: number;
}

/** A summary of the unsent messages for health checks, from at most `upTo` messages of each state (see `backlog()`). */
export interface OutboxBacklog extends Pick<OutboxCounts, 'lagMs'> {
  /**
   * The ms since the oldest message was added, among the `pending` and `sending` ones with the earliest due times.
   * Unlike `lagMs`, a retry doesn't reset it.
   */
  readonly oldestMs: number;
  /** The number of messages that wait for an operator. */
  readonly stopped: number;
}

/** An operator's bulk change to outgoing messages. */
export interface OutboxChange extends DoneBy {
  readonly to: 'resent' | 'discarded';
  /** The maximum number of messages to change. */
  readonly limit: number;
}

/** The queries behind the admin API for outgoing messages. */
export interface OutboxQueries {
  /** Lists matching messages, newest first. */
  list(
    filter: OutboxFilter,
    after: MessagePosition | null,
    limit: number,
  ): Promise<ReadonlyArray<{ readonly message: OutboxMessageSnapshot; readonly position: MessagePosition }>>;
  /** Returns a message with its content, or null if there is none. */
  get(id: string): Promise<(OutboxMessageSnapshot & Message) | null>;
  counts(): Promise<OutboxCounts>;
  /** How long ago the earliest `nextSendAt` of the pending messages passed, in ms. */
  lagMs(): Promise<number>;
  /** @param upTo the maximum number of messages to read for each state */
  backlog(upTo: number): Promise<OutboxBacklog>;
  /**
   * Counts the matching messages, and those of them that can be resent or discarded (`to`). If the filter has no `ids`,
   * both counts include only the latter.
   */
  changeable(
    filter: OutboxFilter,
    to: OutboxChange['to'],
  ): Promise<{ readonly matched: number; readonly affected: number }>;
  /** Applies the change, and returns the number of changed messages. */
  change(filter: OutboxFilter, change: OutboxChange): Promise<number>;
}
