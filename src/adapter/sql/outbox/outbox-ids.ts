import type { Micros } from '../../../core/basics/time.ts';
import { list, sql, type Command, type Statement } from '../statement.ts';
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
export function deleteMessagesById({ outbox, syntax }: Tables, ids: readonly string[], before: Micros): Command {
  const chosen = sql`select id from ${outbox} where id in (${list(ids)})`;

  return syntax.delete({ table: outbox, key: ['id'], chosen, where: sql`finished_at < ${before}` });
}
