import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { outboxStates, type OutboxState } from '../core/messages/message.ts';
import { check, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * A message in the transactional outbox. Read-only. Timestamps are microseconds since the Unix epoch, and absent values
 * are null.
 */
class DurableOutboxMessage {
  /** The id of the message, by which receivers deduplicate. */
  id!: string;
  /** The destination, such as a routing key or subject; null if the transport chooses it. */
  destination!: string | null;

  /** The name of the message. */
  name!: string;
  /** The version of the message. */
  version!: string;
  /** The JSON text to send, byte for byte: the message's id, name, version and content. */
  document!: string;
  /** Lower-case hex SHA-256 of the document's UTF-8. */
  documentSha256!: string;

  /** The state of the message. `review` waits for an operator. */
  state!: OutboxState;
  /** The fencing token of the outbox relay (`jobs.relay()`) that is sending the message, a UUIDv4; otherwise null. */
  lockToken!: string | null;
  /** When the lease of that relay expires, in microseconds since the Unix epoch. */
  leaseUntil!: number | null;
  /** Incremented each time a relay claims the message. */
  leaseEpoch!: number;
  /** The number of send attempts. */
  sendCount!: number;
  /** The number of failed send attempts. */
  failureCount!: number;
  /** When it may be sent (again), in microseconds since the Unix epoch. */
  nextSendAt!: number;
  /** The time after which the message isn't sent, in microseconds since the Unix epoch. */
  sendDeadline!: number | null;
  /** Why the message is in `review`, such as `refused`, `failures_exhausted` or `discarded`. */
  stopCode!: string | null;
  /** The acknowledgement string that the transport returned when it sent the message. */
  receipt!: string | null;

  /** The correlation id that you gave. */
  correlationId!: string | null;
  /** W3C `traceparent` when it was added. */
  traceParent!: string | null;
  /** W3C `tracestate` when it was added. W3C baggage is stored in it, as the list member `mikro-orm-jobs`. */
  traceState!: string | null;
  /** Microseconds since the Unix epoch, strictly increasing within the process that added it. */
  createdAt!: number;
  /** When it was sent or discarded, in microseconds since the Unix epoch. */
  finishedAt!: number | null;

  /** Messages with the same key are sent in the order in which they were added; null for unordered messages. */
  orderingKey!: string | null;
  /** The last send error, truncated to 8 KiB. */
  lastError!: string | null;
  /** Who last resent or discarded the message: the `actor` option of that call. */
  changedBy!: string | null;
}

export { DurableOutboxMessage as OutboxMessage };

export const outboxMessageSchema: EntitySchema<DurableOutboxMessage> = defineEntity<DurableOutboxMessage>({
  ...namedClass(DurableOutboxMessage, 'DurableOutboxMessage'),
  tableName: 'durable_outbox_message',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    id: column.string().fieldName('id').length(255).primary(),
    destination: column.string().fieldName('destination').length(255).nullable(),

    name: column.string().fieldName('name').length(255),
    version: column.string().fieldName('version').length(64),
    document: column.text().fieldName('document'),
    documentSha256: column.string().fieldName('document_sha256').length(64),

    state: p.type(CheckedStringType).$type<OutboxState>().fieldName('state').length(16),
    lockToken: column.string().fieldName('lock_token').length(36).nullable(),
    leaseUntil: column.bigint().fieldName('lease_until').nullable(),
    leaseEpoch: column.integer().fieldName('lease_epoch'),
    sendCount: column.integer().fieldName('send_count'),
    failureCount: column.integer().fieldName('failure_count'),
    nextSendAt: column.bigint().fieldName('next_send_at'),
    sendDeadline: column.bigint().fieldName('send_deadline').nullable(),
    stopCode: column.string().fieldName('stop_code').length(32).nullable(),
    receipt: column.text().fieldName('receipt').nullable(),

    correlationId: column.string().fieldName('correlation_id').length(255).nullable(),
    traceParent: column.string().fieldName('trace_parent').length(128).nullable(),
    traceState: column.string().fieldName('trace_state').length(512).nullable(),
    createdAt: column.bigint().fieldName('created_at'),
    finishedAt: column.bigint().fieldName('finished_at').nullable(),

    orderingKey: column.string().fieldName('ordering_key').length(255).nullable(),
    lastError: column.text().fieldName('last_error').nullable(),
    changedBy: column.string().fieldName('changed_by').length(255).nullable(),
  },
  checks: [
    check('durable_outbox_message_state_check', isOneOf => isOneOf('state', outboxStates)),
    check(
      'durable_outbox_message_sending_check',
      "state <> 'sending' or (lock_token is not null and lease_until is not null)",
    ),
  ],
  indexes: [
    // Relay: due messages without an ordering key, earliest first.
    createIndex(
      'durable_outbox_message_due',
      `(next_send_at) where ordering_key is null and (state = 'pending' or state = 'sending')`,
    ),
    // Relay: the first unfinished message of each ordering key.
    createIndex(
      'durable_outbox_message_key',
      '(ordering_key, created_at) where ordering_key is not null and finished_at is null',
    ),
    // Admin API: messages that wait for an operator.
    createIndex('durable_outbox_message_review', `(created_at) where state = 'review'`),
    // Counts and application queries: unsent messages.
    createIndex(
      'durable_outbox_message_unsent',
      `(state, next_send_at, created_at, id) where state = 'pending' or state = 'sending'`,
    ),
    // Pruning: finished messages by state and time.
    createIndex('durable_outbox_message_finished', '(state, finished_at) where finished_at is not null'),
  ],
});
