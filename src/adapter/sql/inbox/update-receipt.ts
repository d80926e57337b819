import type { Micros } from '../../../core/basics/time.ts';
import { sql, type Command, type Statement } from '../statement.ts';
import type { Update } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import type { Receipt } from './receipt.ts';

export const receiptKey = ['message_id', 'consumer'];

/** Updates a message's receipt (inbox row) for one consumer. Returns no row unless it meets `where`. */
export function updateReceipt(
  t: Tables,
  { messageId, consumer }: Pick<Receipt, 'messageId' | 'consumer'>,
  { where, ...update }: Pick<Update, 'set' | 'where' | 'returning'>,
): Command {
  return t.syntax.update({
    table: t.inbox,
    key: receiptKey,
    where: sql`message_id = ${messageId} and consumer = ${consumer} and (${where})`,
    ...update,
  });
}

/** Updates a receipt only while the delivery holds its lease. */
export function updateLeasedReceipt(t: Tables, receipt: Receipt, now: Micros, set: Statement): Command {
  const where = sql`token = ${receipt.token} and state = 'processing' and lease_until > ${now}`;

  return updateReceipt(t, receipt, { set, where });
}
