import type { Micros } from '../../../core/basics/time.ts';
import type { FrozenMessage } from '../../../core/messages/message.ts';
import type { Command, Value } from '../statement.ts';
import type { Tables } from '../tables.ts';

export interface NewMessage extends FrozenMessage {
  readonly createdAt: Micros;
  /** When it may be sent. Messages with the same `key` are sent in the order of `createdAt`, not of this time. */
  readonly nextSendAt: Micros;
}

/**
 * Inserts messages as `pending` and returns the inserted ids. A duplicate id is skipped, because an error would abort
 * the transaction on PostgreSQL.
 */
export function insertOutboxMessages({ outbox, syntax }: Tables, messages: readonly NewMessage[]): Command {
  // Omit `ordering_key` if it is unused: a new version may run before the migration that adds the column.
  const columns = messages.some(({ key }) => key !== null) ? [...always, ofKeys] : always;

  return syntax.insertNew({
    table: outbox,
    columns: columns.map(([column]) => column),
    rows: messages.map(message => columns.map(([, valueOf]) => valueOf(message))),
    returning: ['id'],
  });
}

type Column = readonly [name: string, valueOf: (message: NewMessage) => Value];

const always: readonly Column[] = [
  ['id', message => message.id],
  ['destination', message => message.destination],
  ['name', message => message.name],
  ['version', message => message.version],
  ['document', message => message.document],
  ['document_sha256', message => message.documentSha256],
  ['state', () => 'pending'],
  ['lease_epoch', () => 0],
  ['send_count', () => 0],
  ['failure_count', () => 0],
  ['next_send_at', message => message.nextSendAt],
  ['send_deadline', message => message.sendDeadline],
  ['correlation_id', message => message.correlationId],
  ['trace_parent', message => message.traceParent],
  ['trace_state', message => message.traceState],
  ['created_at', message => message.createdAt],
];

const ofKeys: Column = ['ordering_key', message => message.key];
