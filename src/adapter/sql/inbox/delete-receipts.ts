import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { Micros } from '../../../core/basics/time.ts';

/**
 * Deletes the receipts (inbox rows) of messages processed before a time. Dead letters are kept for an operator. Starts
 * with a CTE because MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`.
 */
export function deleteReceipts({ inbox }: Tables, before: Micros, limit: number): Statement {
  return sql`
    with old as (
      select message_id, consumer from ${inbox}
      where state = 'processed' and finished_at is not null and finished_at < ${before}
      order by finished_at
      limit ${limit}
    )
    delete from ${inbox}
    where (message_id, consumer) in (select message_id, consumer from old)
    returning message_id
  `;
}
