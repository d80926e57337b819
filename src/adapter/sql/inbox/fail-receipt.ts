import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';
import { updateLeasedReceipt } from './update-receipt.ts';

/**
 * Records that a consumer failed to process a message. Its inbox row is `failed` until `nextAttemptAt`, or
 * dead-lettered if that is null.
 */
export function failReceipt(
  t: Tables,
  receipt: Receipt,
  error: string,
  nextAttemptAt: Micros | null,
  now: Micros,
): Command {
  const isDead = nextAttemptAt === null;

  const set = sql`
    state = ${isDead ? 'dead_lettered' : 'failed'}, token = null, lease_until = null,
    failure_count = failure_count + 1, last_error = ${error},
    next_attempt_at = ${nextAttemptAt}, finished_at = coalesce(${isDead ? now : null}, finished_at)
  `;

  return updateLeasedReceipt(t, receipt, now, set);
}
