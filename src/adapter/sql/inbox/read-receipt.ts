import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';

export function readReceipt({ inbox }: Tables, { messageId, consumer }: Delivery): Statement {
  return sql`
    select name, version, content_hash as "contentHash", state, last_error as "lastError",
      coalesce(lease_until, next_attempt_at) as "busyUntil"
    from ${inbox}
    where message_id = ${messageId} and consumer = ${consumer}
  `;
}
