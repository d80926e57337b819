import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { leaseExpiredError, type Receipt } from './receipt.ts';
import { updateReceipt } from './update-receipt.ts';

/** Acquires a message whose retry is due, unless it is suspected of crashing its process (see `takeOverReceipt`). */
export function reclaimReceipt(
  t: Tables,
  delivery: Delivery,
  { token, leaseUntil }: Pick<Receipt, 'token' | 'leaseUntil'>,
  now: Micros,
): Command {
  const { name, version, contentHash } = delivery;

  return updateReceipt(t, delivery, {
    set: sql`state = 'processing', token = ${token}, lease_until = ${leaseUntil}, next_attempt_at = null`,
    where: sql`
      name = ${name} and version = ${version} and content_hash = ${contentHash}
      and state = 'failed' and coalesce(next_attempt_at, 0) <= ${now} and coalesce(last_error, '') <> ${leaseExpiredError}
    `,
    returning: sql`failure_count, last_error`,
  });
}
