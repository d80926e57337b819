import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Inserts the receipt (inbox row) for a message's first delivery to a consumer. Of two concurrent deliveries, one gets
 * the row; the other waits and gets none.
 */
export function insertReceipt(
  { inbox }: Tables,
  { messageId, consumer, name, version, contentHash }: Delivery,
  { token, leaseUntil }: Pick<Receipt, 'token' | 'leaseUntil'>,
  now: Micros,
): Statement {
  return sql`
    insert into ${inbox}
      (message_id, consumer, name, version, content_hash, state, token, lease_until, failure_count, received_at)
    values (${messageId}, ${consumer}, ${name}, ${version}, ${contentHash}, 'processing', ${token}, ${leaseUntil}, 0, ${now})
    on conflict do nothing
    returning failure_count
  `;
}
