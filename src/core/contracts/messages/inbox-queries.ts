import type { Micros } from '../../basics/time.ts';
import type { Message } from '../../messages/message.ts';
import type { DoneBy } from '../audit-queries.ts';
import type { MessagePosition } from './message-position.ts';

/** A received message that failed permanently, or reached its broker's delivery limit. Its content isn't stored. */
export interface DeadLetteredMessage extends Omit<Message, 'content'> {
  readonly consumer: string;
  readonly failureCount: number;
  readonly lastError: string | null;
  readonly receivedAt: Date;
  readonly deadLetteredAt: Date;
}

/** Selects received messages. All conditions must hold. */
export interface InboxFilter {
  readonly consumers?: readonly string[];
  readonly names?: readonly string[];
}

/**
 * The result of a replay. `resent`: the message is also in this database's outbox, and the outbox relay
 * (`jobs.relay()`) sends it again. `waits_for_delivery`: redeliver it from your broker. `not_dead_lettered`: nothing
 * was changed.
 */
export type ReplayAnswer = 'resent' | 'waits_for_delivery' | 'not_dead_lettered' | 'not_found';

/**
 * When an unfinished receipt (the inbox row of a received message) counts as stuck. A receipt is due when its lease
 * expires or its retry may start.
 */
export interface StuckCriteria {
  /** A receipt is stuck if it has failed at least this often. */
  readonly failures: number;
  /** A receipt is also stuck if it was due before this time. */
  readonly overdueBefore: Micros;
  /** Receipts that were due before this time are ignored. */
  readonly dueFrom: Micros;
}

/** The queries behind the admin API for received messages. */
export interface InboxQueries {
  /** Lists dead-lettered messages, most recently failed first. */
  list(
    filter: InboxFilter,
    after: MessagePosition | null,
    limit: number,
  ): Promise<ReadonlyArray<{ readonly message: DeadLetteredMessage; readonly position: MessagePosition }>>;
  /**
   * Returns the consumer of each stuck message. Examines only recent receipts, because no index covers unfinished ones.
   */
  stuck(criteria: StuckCriteria, limit: number): Promise<readonly string[]>;
  /** Resets a dead-lettered message, so that its next delivery is handled like the first. */
  replay(messageId: string, consumer: string, by: DoneBy): Promise<ReplayAnswer>;
}
