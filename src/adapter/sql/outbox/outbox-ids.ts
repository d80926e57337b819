import type { Micros } from '../../../core/basics/time.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The ids of the due outbox messages that have no ordering key, earliest `next_send_at` first. */
export function dueMessageIds({ outbox }: Tables, now: Micros, limit: number): Statement {
  return sql`
    select id from ${outbox}
    where ordering_key is null and (state = 'pending' or state = 'sending') and next_send_at <= ${now}
    order by next_send_at
    limit ${limit}
  `;
}

/** The messages that were sent or discarded before a time. */
export function finishedMessageIds({ outbox }: Tables, before: Micros, limit: number): Statement {
  return sql`
    select id from ${outbox}
    where (state = 'sent' or state = 'review') and finished_at is not null and finished_at < ${before}
    limit ${limit}
  `;
}

/**
 * Deletes messages that `finishedMessageIds` selected. `finished_at` is checked again, because replaying a dead letter
 * may have made a message pending since then.
 */
export function deleteMessagesById({ outbox }: Tables, ids: readonly string[], before: Micros): Statement {
  const list: Statement = { sql: ids.map(() => '?').join(', '), params: [...ids] };

  // MikroORM 6 on SQLite returns no rows for a statement that starts with `delete`.
  return sql`
    with chosen as (select id from ${outbox} where id in (${list}))
    delete from ${outbox} where id in (select id from chosen) and finished_at < ${before} returning id
  `;
}
