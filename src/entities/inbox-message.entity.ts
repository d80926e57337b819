import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { check, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

export const inboxStates = ['processing', 'processed', 'failed', 'dead_lettered'] as const;
export type InboxState = (typeof inboxStates)[number];

/**
 * The inbox record of a received message for one consumer, by which redeliveries are deduplicated. Read-only.
 * Timestamps are microseconds since the Unix epoch, and absent values are null.
 */
class DurableInboxMessage {
  declare [PrimaryKeyProp]?: ['messageId', 'consumer'];

  /** First part of the key: the sender's id of the message. */
  messageId!: string;
  /** Second part of the key: the name of the consumer that processes the message. */
  consumer!: string;

  /** The message type, as its sender named it, such as `order.placed`. */
  name!: string;
  /** The version of the message. */
  version!: string;
  /**
   * Lower-case hex SHA-256 of the content. A delivery with the same id and other content throws `MessageContractError`.
   */
  contentHash!: string;

  /** The state of the message for this consumer. */
  state!: InboxState;
  /** The fencing token of the delivery that is being processed, a UUIDv4; otherwise null. */
  token!: string | null;
  /** When the lease of that delivery expires, in microseconds since the Unix epoch. */
  leaseUntil!: number | null;
  /** Failures recorded so far. */
  failureCount!: number;
  /**
   * When a failed message may be retried, in microseconds since the Unix epoch. Also set while a message that may have
   * crashed its process is being processed again.
   */
  nextAttemptAt!: number | null;
  /** The last error, truncated to 8 KiB. */
  lastError!: string | null;
  /** When the message was first received, in microseconds since the Unix epoch. */
  receivedAt!: number;
  /**
   * When it was processed or dead-lettered, in microseconds since the Unix epoch. In another state: when it reached its
   * broker's delivery limit.
   */
  finishedAt!: number | null;
}

export { DurableInboxMessage as InboxMessage };

export const inboxMessageSchema: EntitySchema<DurableInboxMessage> = defineEntity<DurableInboxMessage>({
  ...namedClass(DurableInboxMessage, 'DurableInboxMessage'),
  tableName: 'durable_inbox_message',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    messageId: column.string().fieldName('message_id').length(255).primary(),
    consumer: column.string().fieldName('consumer').length(255).primary(),

    name: column.string().fieldName('name').length(255),
    version: column.string().fieldName('version').length(64),
    contentHash: column.string().fieldName('content_hash').length(64),

    state: p.type(CheckedStringType).$type<InboxState>().fieldName('state').length(16),
    token: column.string().fieldName('token').length(36).nullable(),
    leaseUntil: column.bigint().fieldName('lease_until').nullable(),
    failureCount: column.integer().fieldName('failure_count'),
    nextAttemptAt: column.bigint().fieldName('next_attempt_at').nullable(),
    lastError: column.text().fieldName('last_error').nullable(),
    receivedAt: column.bigint().fieldName('received_at'),
    finishedAt: column.bigint().fieldName('finished_at').nullable(),
  },
  checks: [
    check('durable_inbox_message_state_check', isOneOf => isOneOf('state', inboxStates)),
    check(
      'durable_inbox_message_processing_check',
      "state <> 'processing' or (token is not null and lease_until is not null)",
    ),
  ],
  indexes: [
    // Pruning: finished messages by state and time.
    createIndex('durable_inbox_message_finished', '(state, finished_at) where finished_at is not null'),
  ],
});
