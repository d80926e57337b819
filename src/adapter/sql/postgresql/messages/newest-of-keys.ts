import { sql, values, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * The creation time of the newest unfinished outbox message of each ordering key, at one index lookup per key
 * regardless of backlog. Keys are compared with `<=`: with `=`, the planner may expect few messages and read them all.
 * So for a key without messages, the row of a smaller key may be returned.
 */
export function newestOfKeys({ outbox }: Tables, keys: readonly string[]): Statement {
  return sql`
    with keys(ordering_key) as (${values(keys.map(key => [key]))})
    select newest.ordering_key as "key", newest.created_at as "createdAt"
    from keys
    cross join lateral (
      select m.ordering_key, m.created_at
      from ${outbox} m
      where m.finished_at is null and m.ordering_key <= keys.ordering_key
      order by m.ordering_key desc, m.created_at desc
      limit 1
    ) newest
  `;
}
