import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Extends a delivery's lease on a message's inbox row. An expired lease can't be renewed, even if no other delivery has
 * taken the message.
 */
export function renewReceipt(
  { inbox }: Tables,
  { messageId, consumer, token }: Receipt,
  until: Micros,
  now: Micros,
): Statement {
  return sql`
    update ${inbox}
    set lease_until = ${until}
    where message_id = ${messageId} and consumer = ${consumer}
      and token = ${token} and state = 'processing' and lease_until > ${now}
    returning message_id
  `;
}
