import type { QueuedRange } from '../../dialect.ts';
import { sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * Joins the first queued job `j` of the first range that has one. SQLite has no lateral join, so subqueries find its
 * rowid. `coalesce` leaves the later ranges unread.
 */
export function joinFirstQueued(t: Tables, ranges: readonly QueuedRange[]): Statement {
  const firsts = ranges.map(
    ({ when, where }) => sql`case when ${when} then (
      select j.rowid
      from ${t.job} j
      where ${where} and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end`,
  );

  return sql`cross join ${t.job} j on j.rowid = coalesce(${firsts.reduce((all, first) => sql`${all}, ${first}`)}, null)`;
}
