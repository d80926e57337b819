import type { QueuedRange } from '../../dialect.ts';
import { sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/** Joins the first queued job `j` of the first range that has one. The outer LIMIT leaves the later ranges unread. */
export function joinFirstQueued(t: Tables, ranges: readonly QueuedRange[]): Statement {
  const firsts = ranges.map(
    ({ when, where }) => sql`(
      select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at,
        j.cancel_requested_at, j.attempt_count, j.attempt_limit
      from ${t.job} j
      where (${when}) and ${where} and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    )`,
  );

  return sql`cross join lateral (
    select * from (${firsts.reduce((all, first) => sql`${all} union all ${first}`)}) as firsts limit 1
  ) j`;
}
