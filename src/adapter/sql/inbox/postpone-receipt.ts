import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';
import { updateLeasedReceipt } from './update-receipt.ts';

/**
 * Releases a delivery's lease on a received message without counting a failure. The message waits in the state `failed`
 * until `nextAttemptAt`.
 */
export function postponeReceipt(t: Tables, receipt: Receipt, nextAttemptAt: Micros, now: Micros): Command {
  const set = sql`state = 'failed', token = null, lease_until = null, next_attempt_at = ${nextAttemptAt}`;

  return updateLeasedReceipt(t, receipt, now, set);
}
