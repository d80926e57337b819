import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Delivery } from '../../../core/messages/message.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { updateReceipt } from './update-receipt.ts';

/**
 * Dead-letters a suspect: a message that may have crashed its process. It must have reached `maxFailures`, and its
 * lease must have expired in a try during which its consumer handled no other suspect, which `takeOverReceipt` records
 * by setting `next_attempt_at`.
 */
export function deadLetterSuspect(t: Tables, delivery: Delivery, maxFailures: number, now: Micros): Command {
  return updateReceipt(t, delivery, {
    set: sql`
      state = 'dead_lettered', token = null, lease_until = null, next_attempt_at = null,
      failure_count = failure_count + 1, finished_at = ${now}
    `,
    where: sql`
      state = 'processing' and lease_until <= ${now}
      and next_attempt_at is not null and failure_count >= ${maxFailures}
    `,
  });
}
