import type { Micros } from '../../../core/basics/time.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The oldest unfinished outbox message of each of up to `limit` ordering keys (a key's messages are sent in order)
 * after `after`, and whether it can be sent. A skip scan: one step per key, regardless of backlog. Keys aren't compared
 * with `=`, or PostgreSQL may expect few messages and sort them. `cross join` fixes the join order on SQLite, which
 * would otherwise scan the whole table after an ANALYZE.
 */
export function firstOfKeys({ outbox }: Tables, after: string, limit: number, now: Micros): Statement {
  const firstBehind = (key: Statement) => sql`
    select m.id from ${outbox} m
    where m.finished_at is null and m.ordering_key > ${key}
    order by m.ordering_key, m.created_at
    limit 1
  `;

  return sql`
    with recursive firsts(id, ordinal) as (
      select (${firstBehind({ sql: '?', params: [after] })}), 1
      union all
      select (${firstBehind(sql`(select ordering_key from ${outbox} where id = firsts.id)`)}), firsts.ordinal + 1
      from firsts
      where firsts.id is not null and firsts.ordinal < ${limit}
    )
    select first.ordering_key as "key", first.id as id,
           first.state <> 'review' and first.next_send_at <= ${now} as "isDue"
    from firsts
    cross join ${outbox} first
    where first.id = firsts.id
    order by firsts.ordinal
  `;
}
