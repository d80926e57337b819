import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';

/**
 * Marks a message's inbox row as processed, in the same transaction as the consumer's writes. If no row is returned,
 * this delivery has lost its lease and must not commit.
 */
export function completeReceipt({ inbox }: Tables, { messageId, consumer, token }: Receipt, now: Micros): Statement {
  return sql`
    update ${inbox}
    set state = 'processed', token = null, lease_until = null, next_attempt_at = null, finished_at = ${now}
    where message_id = ${messageId} and consumer = ${consumer}
      and token = ${token} and state = 'processing' and lease_until > ${now}
    returning message_id
  `;
}
