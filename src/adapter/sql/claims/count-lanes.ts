import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../dialect.ts';
import type { RowOf } from '../syntax.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * For each lane (the jobs with one queue, name, version and priority): the earliest due time, and the numbers of due
 * and scheduled jobs, each up to `limit`. The counts are ordered like the index `durable_job_claim`: without an order,
 * PostgreSQL would scan the whole table for a lane's few jobs.
 */
export function countLanes(t: Tables, lanes: readonly LaneKey[], now: Micros, limit: number): Statement {
  const rows = lanes.map(lane => laneRow(t, lane));

  return t.syntax.selectForEach('lanes', rows, lane => {
    const jobs = jobsOfLane(t, lane);

    return sql`
      ${laneColumns(lane)}, (select j.next_run_at ${jobs} order by j.next_run_at limit 1) as first_due_at,
      (select count(*) from (
        select 1 ${jobs} and j.next_run_at <= ${now} order by j.next_run_at limit ${limit}
      ) as counted) as due,
      (select count(*) from (
        select 1 ${jobs} and j.next_run_at > ${now} order by j.next_run_at limit ${limit}
      ) as counted) as scheduled
    `;
  });
}

type LaneRow = RowOf<keyof LaneKey>;

export function laneRow(t: Tables, { queue, name, version, priority }: LaneKey): LaneRow {
  return { queue, name, version, priority: t.syntax.cast(priority, 'integer') };
}

export function laneColumns({ queue, name, version, priority }: LaneRow): Statement {
  return sql`${queue} as queue, ${name} as name, ${version} as version, ${priority} as priority`;
}

/** The `from` and `where` of a query for the queued jobs `j` of a lane. */
export function jobsOfLane(t: Tables, { queue, name, version, priority }: LaneRow): Statement {
  return sql`
    from ${t.job} j ${t.syntax.useIndex('durable_job_claim')}
    where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority} and j.state = 'queued'
  `;
}
