import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey, LanePosition } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';
import { hasState } from '../has-state.ts';
import { jobsOfLane, laneColumns, laneRow } from './count-lanes.ts';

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
  const { syntax } = t;
  const rows = lanes.map(lane => {
    const end = lane.priority > position.priority ? { nextRunAt: now + 1, createdAt: 0 } : position;
    return {
      ...laneRow(t, lane),
      end_run_at: syntax.cast(end.nextRunAt, 'bigint'),
      end_created_at: syntax.cast(end.createdAt, 'bigint'),
    };
  });

  return syntax.selectForEach('lanes', rows, lane => {
    const isBefore = syntax.compare(['j.next_run_at', 'j.created_at'], '<', [lane.end_run_at, lane.end_created_at]);

    return sql`
      ${laneColumns(lane)}, 0 as first_due_at, 0 as scheduled, (
        select count(*) from (select 1 ${jobsOfLane(t, lane)} and ${isBefore} order by j.next_run_at limit ${limit}) as counted
      ) as due
    `;
  });
}
