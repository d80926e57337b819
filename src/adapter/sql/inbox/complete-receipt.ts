import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';
import { updateLeasedReceipt } from './update-receipt.ts';

/**
 * Marks a message's inbox row as processed, in the same transaction as the consumer's writes. If no row is returned,
 * this delivery has lost its lease and must not commit.
 */
export function completeReceipt(t: Tables, receipt: Receipt, now: Micros): Command {
  const set = sql`state = 'processed', token = null, lease_until = null, next_attempt_at = null, finished_at = ${now}`;

  return updateLeasedReceipt(t, receipt, now, set);
}
