import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { leaseExpiredError, type Receipt } from './receipt.ts';
import { updateReceipt } from './update-receipt.ts';

/**
 * Acquires a suspect: a message whose lease expired, so it may have crashed its process. The expired lease counts as a
 * failure; a suspect that was only postponed keeps its count.
 *
 * `next_attempt_at` on a `processing` receipt (inbox row) records that its consumer runs no other suspect during this
 * try. Version 0.2 of this library doesn't isolate suspects, and clears that column when it takes a receipt over.
 */
export function takeOverReceipt(
  t: Tables,
  delivery: Delivery,
  { token, leaseUntil }: Pick<Receipt, 'token' | 'leaseUntil'>,
  now: Micros,
): Command {
  return updateReceipt(t, delivery, {
    set: sql`
      failure_count = failure_count + case when state = 'processing' then 1 else 0 end, last_error = ${leaseExpiredError},
      state = 'processing', token = ${token}, lease_until = ${leaseUntil}, next_attempt_at = ${now}
    `,
    where: sql`
      (state = 'processing' and lease_until <= ${now})
      or (state = 'failed' and coalesce(next_attempt_at, 0) <= ${now} and last_error = ${leaseExpiredError})
    `,
    returning: sql`failure_count, last_error`,
  });
}
