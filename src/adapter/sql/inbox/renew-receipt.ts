import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { Receipt } from './receipt.ts';
import { updateLeasedReceipt } from './update-receipt.ts';

/**
 * Extends a delivery's lease on a message's inbox row. An expired lease can't be renewed, even if no other delivery has
 * taken the message.
 */
export function renewReceipt(t: Tables, receipt: Receipt, until: Micros, now: Micros): Command {
  const set = sql`lease_until = ${until}`;

  return updateLeasedReceipt(t, receipt, now, set);
}
