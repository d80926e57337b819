import type { Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Inserts the receipt (inbox row) for a message's first delivery to a consumer. Of two concurrent deliveries, one gets
 * the row; the other waits and gets none.
 */
export function insertReceipt(
  t: Tables,
  { messageId, consumer, name, version, contentHash }: Delivery,
  { token, leaseUntil }: Pick<Receipt, 'token' | 'leaseUntil'>,
  now: Micros,
): Command {
  const row = {
    message_id: messageId,
    consumer,
    name,
    version,
    content_hash: contentHash,
    state: 'processing',
    token,
    lease_until: leaseUntil,
    failure_count: 0,
    received_at: now,
  };

  return t.syntax.insertNew({
    table: t.inbox,
    columns: Object.keys(row),
    rows: [Object.values(row)],
    returning: ['failure_count'],
  });
}
