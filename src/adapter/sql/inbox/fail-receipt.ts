import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Records that a consumer failed to process a message. Its inbox row is `failed` until `nextAttemptAt`, or
 * dead-lettered if that is null.
 */
export function failReceipt(
  { inbox }: Tables,
  { messageId, consumer, token }: Receipt,
  error: string,
  nextAttemptAt: Micros | null,
  now: Micros,
): Statement {
  const isDead = nextAttemptAt === null;

  return sql`
    update ${inbox}
    set state = ${isDead ? 'dead_lettered' : 'failed'}, token = null, lease_until = null,
      failure_count = failure_count + 1, last_error = ${error},
      next_attempt_at = ${nextAttemptAt}, finished_at = coalesce(${isDead ? now : null}, finished_at)
    where message_id = ${messageId} and consumer = ${consumer}
      and token = ${token} and state = 'processing' and lease_until > ${now}
    returning message_id
  `;
}
