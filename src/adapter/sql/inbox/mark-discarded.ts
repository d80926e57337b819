import { sql, values, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';

/**
 * Marks a message that its broker is about to discard: sets `finished_at` on its unfinished inbox row. The state stays,
 * so the mark survives a process crash during the last delivery, and every version of this library handles a later
 * delivery as usual.
 */
export function markDiscarded(
  t: Tables,
  { messageId, consumer, name, version, contentHash }: Delivery,
  now: Micros,
): Command {
  const key = { message_id: messageId, consumer };
  const row = {
    ...key,
    name,
    version,
    content_hash: contentHash,
    state: 'failed',
    failure_count: 0,
    next_attempt_at: now,
    received_at: now,
    finished_at: now,
  };

  return t.syntax.insertOrUpdate({
    table: t.inbox,
    alias: 'receipt',
    key,
    columns: Object.keys(row),
    row: values([Object.values(row)]),
    set: sql`finished_at = ${now}`,
    where: sql`receipt.finished_at is null and receipt.state in ('processing', 'failed')`,
  });
}
