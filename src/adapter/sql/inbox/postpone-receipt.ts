import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Releases a delivery's lease on a received message without counting a failure. The message waits in the state `failed`
 * until `nextAttemptAt`.
 */
export function postponeReceipt(
  { inbox }: Tables,
  { messageId, consumer, token }: Receipt,
  nextAttemptAt: Micros,
  now: Micros,
): Statement {
  return sql`
    update ${inbox}
    set state = 'failed', token = null, lease_until = null, next_attempt_at = ${nextAttemptAt}
    where message_id = ${messageId} and consumer = ${consumer}
      and token = ${token} and state = 'processing' and lease_until > ${now}
    returning message_id
  `;
}
