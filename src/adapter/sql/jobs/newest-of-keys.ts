import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The creation time of the newest unfinished or interrupted job of each limit key, or null, at one lookup in
 * `durable_job_key_order` per key. With `=` instead of `between`, the planner may expect few jobs and sort them all, or
 * walk the listing index.
 */
export function newestOfLimitKeys(t: Tables, keys: readonly string[]): Statement {
  return sql`
    with wanted(limit_key) as (${t.syntax.rows(keys.map(key => [key]))})
    select wanted.limit_key, (
      select j.created_at from ${t.job} j
      where j.limit_key between wanted.limit_key and wanted.limit_key
        and j.limit_key is not null and (j.finished_at is null or j.state = 'interrupted')
      order by j.limit_key desc, j.created_at desc
      limit 1
    ) as created_at
    from wanted
  `;
}
