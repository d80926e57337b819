import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';

/**
 * Marks a message that its broker is about to discard: sets `finished_at` on its unfinished inbox row. The state stays,
 * so the mark survives a process crash during the last delivery, and every version of this library handles a later
 * delivery as usual.
 */
export function markDiscarded(
  { inbox }: Tables,
  { messageId, consumer, name, version, contentHash }: Delivery,
  now: Micros,
): Statement {
  return sql`
    insert into ${inbox} as receipt
      (message_id, consumer, name, version, content_hash, state, failure_count, next_attempt_at, received_at, finished_at)
    values (${messageId}, ${consumer}, ${name}, ${version}, ${contentHash}, 'failed', 0, ${now}, ${now}, ${now})
    on conflict (message_id, consumer) do update set finished_at = excluded.finished_at
    where receipt.finished_at is null and receipt.state in ('processing', 'failed')
    returning message_id
  `;
}
