import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey, LanePosition } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { hasState } from '../has-state.ts';

/** A queued job's position in the order in which executors claim jobs: priority, due time, creation time. */
export interface JobPosition extends LanePosition {
  readonly priority: number;
}

export function positionOfJob(t: Tables, scopeHash: string, id: string): Statement {
  return sql`
    select priority, next_run_at, created_at
    from ${t.job}
    where scope_hash = ${scopeHash} and id = ${id} and ${hasState('state', 'queued')}
  `;
}

/**
 * Counts, per lane (queue, name, version and priority) and up to `limit`, the due jobs that are claimed before the job
 * at `position`: all of a higher priority, and the earlier ones of the same priority. Reads in index order, like
 * `countLanes`.
 */
export function countLanesBefore(
  t: Tables,
  lanes: readonly LaneKey[],
  position: JobPosition,
  now: Micros,
  limit: number,
): Statement {
  const rows = lanes.map(({ queue, name, version, priority }) => {
    const end = priority > position.priority ? { nextRunAt: now + 1, createdAt: 0 } : position;
    return sql`(${queue}, ${name}, ${version}, cast(${priority} as integer), cast(${end.nextRunAt} as bigint), cast(${end.createdAt} as bigint))`;
  });

  return sql`
    with lanes(queue, name, version, priority, end_run_at, end_created_at) as (
      values ${rows.reduce((all, row) => sql`${all}, ${row}`)}
    )
    select lanes.queue, lanes.name, lanes.version, lanes.priority, 0 as first_due_at, 0 as scheduled, (
      select count(*) from (
        select 1
        from ${t.job} j
        where j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.priority = lanes.priority
          and j.state = 'queued' and (j.next_run_at, j.created_at) < (lanes.end_run_at, lanes.end_created_at)
        order by j.next_run_at
        limit ${limit}
      ) as counted
    ) as due
    from lanes
  `;
}
