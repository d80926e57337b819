import { afterCursor, orders } from '../search/ranges.ts';
import type { DuePage } from '../search/search-statements.ts';
import { snapshotColumns } from '../job-row.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * A page of queued jobs, earliest due first. The end of the page is found in the index alone, so only the page's rows
 * are read from the table. Each lane (queue, name, version and priority) is read with an order and a limit; otherwise
 * PostgreSQL scans the whole table for a lane that makes up most of it. The end is only a due time: if it included the
 * creation time, the scan would pass over all jobs with that due time (200 ms for a million).
 *
 * @param waitingLanes the CTE `lane`: the lanes with queued jobs
 */
export function nextDueJobs(t: Tables, waitingLanes: Statement, { lanes, after, limit }: DuePage): Statement {
  const cursor = sql`(${after?.at ?? 0}, ${after?.createdAt ?? 0})`;
  const laterTimes = sql`
    select next_run_at from ${t.job}
    where ${inLane} and (next_run_at, created_at) > ${cursor}
    order by next_run_at, created_at
  `;

  return sql`
    with ${waitingLanes},
    first_lanes as (
      select lane.* from lane cross join lateral (${laterTimes} limit 1) as head
      where true ${lanes}
      order by next_run_at limit ${limit}
    ),
    page_end as (
      select next_run_at from first_lanes cross join lateral (${laterTimes} limit ${limit}) as times
      order by next_run_at limit 1 offset ${limit - 1}
    )
    select scope_hash, ${snapshotColumns()}
    from lane cross join lateral (
      select * from ${t.job}
      where ${inLane} and (next_run_at, created_at) >= ${cursor} ${afterCursor('due', after)}
        and next_run_at <= coalesce((select next_run_at from page_end), ${Number.MAX_SAFE_INTEGER})
      order by next_run_at, created_at fetch first (${limit}) rows with ties
    ) as part
    where true ${lanes}
    order by ${orders.due}
    limit ${limit}
  `;
}

const inLane = sql`queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued'`;
