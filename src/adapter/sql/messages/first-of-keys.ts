import type { Micros } from '../../../core/basics/time.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The first unfinished message of each of so many keys after a given one, and whether it can be sent. A step for each key, whatever is
 * queued behind it: no key is compared by `=`, or PostgreSQL may prefer to sort what it takes for few messages. SQLite keeps the order of a
 * `cross join`; after an ANALYZE it would otherwise scan the whole table.
 */
export function firstOfKeys({ outbox }: Tables, after: string, limit: number, now: Micros): Statement {
  const firstBehind = (key: Statement) => sql`
    select m.id from ${outbox} m
    where m.finished_at is null and m.ordering_key > ${key}
    order by m.ordering_key, m.created_at
    limit 1
  `;

  return sql`
    with recursive firsts(id, place) as (
      select (${firstBehind({ sql: '?', params: [after] })}), 1
      union all
      select (${firstBehind(sql`(select ordering_key from ${outbox} where id = firsts.id)`)}), firsts.place + 1
      from firsts
      where firsts.id is not null and firsts.place < ${limit}
    )
    select first.ordering_key as "key", first.id as id,
           first.state <> 'review' and first.next_send_at <= ${now} as "isDue"
    from firsts
    cross join ${outbox} first
    where first.id = firsts.id
    order by firsts.place
  `;
}
