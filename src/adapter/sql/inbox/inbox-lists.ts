import type { Micros } from '../../../core/basics/time.ts';
import type { InboxFilter } from '../../../core/contracts/messages/inbox-queries.ts';
import type { MessagePosition } from '../../../core/contracts/messages/message-position.ts';
import { sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { oneOf } from '../one-of.ts';
import { updateReceipt } from './update-receipt.ts';

/**
 * Dead-lettered messages and those that their broker discards (see `markDiscarded`), the most recent first. Each state
 * is read separately, in the order of the index on `(state, finished_at)`.
 */
export function listDeadLettered(
  { inbox }: Tables,
  { consumers, names }: InboxFilter,
  after: MessagePosition | null,
  limit: number,
): Statement {
  // Not every database derives an index range from a row comparison.
  const position =
    after === null
      ? sql``
      : sql`and finished_at <= ${after.at} and (finished_at, message_id, consumer) < (${after.at}, ${after.id}, ${after.consumer})`;

  const newest = (state: Statement) => sql`
    select message_id, consumer, name, version, state, failure_count, last_error, received_at, finished_at
    from ${inbox}
    where state = ${state} and finished_at is not null
      ${oneOf(sql`consumer`, consumers)} ${oneOf(sql`name`, names)} ${position}
    order by finished_at desc, message_id desc, consumer desc
    limit ${limit}
  `;

  return sql`
    select * from (${newest(sql`'dead_lettered'`)}) as dead
    union all select * from (${newest(sql`'failed'`)}) as waiting
    union all select * from (${newest(sql`'processing'`)}) as running
    order by finished_at desc, message_id desc, consumer desc
    limit ${limit}
  `;
}

/**
 * Resets the failure count of a message that `listDeadLettered` lists and makes it due now, so that the next delivery
 * acquires it. Returns no row for any other message.
 */
export function reviveReceipt(t: Tables, messageId: string, consumer: string, now: Micros): Command {
  return updateReceipt(
    t,
    { messageId, consumer },
    {
      set: sql`
      state = 'failed', token = null, lease_until = null, failure_count = 0, next_attempt_at = ${now}, finished_at = null
    `,
      where: sql`state = 'dead_lettered' or (state <> 'processed' and finished_at is not null)`,
      returning: sql`name, version, content_hash as "contentHash"`,
    },
  );
}

export function receiptExists({ inbox }: Tables, messageId: string, consumer: string): Statement {
  return sql`select 1 as found from ${inbox} where message_id = ${messageId} and consumer = ${consumer}`;
}

/**
 * Resends an outbox message that was already sent. It keeps `created_at`, by which the messages of one ordering key are
 * sent in order.
 */
export function resendSentMessage(t: Tables, id: string, documentSha256: string, now: Micros): Command {
  return t.syntax.update({
    table: t.outbox,
    key: ['id'],
    set: sql`state = 'pending', next_send_at = ${now}, failure_count = 0, finished_at = null, receipt = null`,
    where: sql`id = ${id} and document_sha256 = ${documentSha256} and state = 'sent'`,
  });
}
