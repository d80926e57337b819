import { sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { receiptKey } from './update-receipt.ts';

/**
 * Deletes the receipts (inbox rows) of messages processed before a time. Dead letters are kept for an operator. Each
 * row is checked again, because a redelivery may have replaced it; `is true` keeps the plan on the primary key.
 */
export function deleteReceipts({ inbox, syntax }: Tables, before: Micros, limit: number): Command {
  const isOld = sql`state = 'processed' and finished_at is not null and finished_at < ${before}`;

  return syntax.delete({
    table: inbox,
    key: receiptKey,
    chosen: sql`select message_id, consumer from ${inbox} where ${isOld} order by finished_at limit ${limit}`,
    where: sql`(${isOld}) is true`,
  });
}
