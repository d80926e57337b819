import type { Raw, Statement } from '../statement.ts';
import { sql } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { DueTimesPart } from './search-statements.ts';

/**
 * The due and creation times of the next jobs in the `most` lanes that are due first, up to `share` jobs per lane. A
 * lane is the queued jobs with one queue, name, version and priority.
 *
 * @param waitingLanes the CTE `lane`: the lanes with queued jobs
 * @param joined the database's aggregate that joins `times` with commas
 */
export function dueTimes(
  t: Tables,
  waitingLanes: Statement,
  { lanes, after, share, most }: DueTimesPart,
  joined: Raw,
): Statement {
  const follows = sql`
    queue = lane_queue and name = lane_name and version = lane_version and priority = lane_priority and state = 'queued'
    and (next_run_at, created_at) >= (${after?.at ?? 0}, ${after?.createdAt ?? 0})
  `;

  return sql`
    with ${waitingLanes},
    first_lanes as (
      select lane.*, (
        select next_run_at from ${t.job} where ${follows} order by next_run_at, created_at limit 1
      ) as first_due_at
      from lane
      where 1 = 1 ${lanes}
      order by first_due_at nulls last
      limit ${most}
    )
    select (
      select ${joined} from (
        select next_run_at || ' ' || created_at as times
        from ${t.job}
        where ${follows}
        order by next_run_at, created_at
        limit ${share}
      ) as part
    ) as times, ${share} as share
    from first_lanes
    where first_due_at is not null
  `;
}
