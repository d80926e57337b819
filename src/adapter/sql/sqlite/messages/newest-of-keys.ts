import { sql, values, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * The creation time of the newest unfinished message of each ordering key. It is a no-op update in order to take the
 * write lock: a transaction that reads first can't write once another process has written.
 */
export function newestOfKeys({ outbox }: Tables, keys: readonly string[]): Statement {
  return sql`
    with keys(ordering_key) as (${values(keys.map(key => [key]))})
    update ${outbox} set created_at = created_at
    where id in (
      select (
        select m.id from ${outbox} m
        where m.finished_at is null and m.ordering_key <= keys.ordering_key
        order by m.ordering_key desc, m.created_at desc
        limit 1
      )
      from keys
    )
    returning ordering_key as "key", created_at as "createdAt"
  `;
}
