import type { Micros } from '../../../core/basics/time.ts';
import type { LaneKey } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * For each lane (the jobs with one queue, name, version and priority): the earliest due time, and the numbers of due
 * and scheduled jobs, each up to `limit`. The counts are ordered like the index `durable_job_claim`: without an order,
 * PostgreSQL would scan the whole table for a lane's few jobs.
 */
export function countLanes(t: Tables, lanes: readonly LaneKey[], now: Micros, limit: number): Statement {
  const rows = lanes.map(({ queue, name, version, priority }) => {
    return sql`(${queue}, ${name}, ${version}, cast(${priority} as integer))`;
  });
  const inLane = sql`
    j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.priority = lanes.priority and j.state = 'queued'
  `;

  return sql`
    with lanes(queue, name, version, priority) as (values ${rows.reduce((all, row) => sql`${all}, ${row}`)})
    select lanes.queue, lanes.name, lanes.version, lanes.priority,
      (select j.next_run_at from ${t.job} j where ${inLane} order by j.next_run_at limit 1) as first_due_at,
      (select count(*) from (
        select 1 from ${t.job} j where ${inLane} and j.next_run_at <= ${now} order by j.next_run_at limit ${limit}
      ) as counted) as due,
      (select count(*) from (
        select 1 from ${t.job} j where ${inLane} and j.next_run_at > ${now} order by j.next_run_at limit ${limit}
      ) as counted) as scheduled
    from lanes
  `;
}
