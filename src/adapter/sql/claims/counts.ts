import type { Micros } from '../../../core/basics/clock.ts';
import type { LaneKey, LanePosition } from '../dialect.ts';
import { hasState } from '../conditions.ts';
import { Raw, sql, type Selected, type Statement } from '../statement.ts';
import { unionAll, type RowOf } from '../syntax.ts';
import { columnsOf, type Numeric } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import type { LaneKeyRow } from './conditions.ts';

export type LaneCountRow = LaneKeyRow & {
  readonly first_due_at: Numeric | null;
  readonly due: Numeric;
  readonly scheduled: Numeric;
};

/**
 * For each lane (the jobs with one queue, name, version and priority): the earliest due time, and the numbers of due
 * and scheduled jobs, each up to `limit`. The counts are ordered like the index `durable_job_claim`: without an order,
 * PostgreSQL would scan the whole table for a lane's few jobs.
 */
export function countLanes(t: Tables, lanes: readonly LaneKey[], now: Micros, limit: number) {
  const rows = lanes.map(lane => laneRow(t, lane));

  return t.syntax.selectForEach('lanes', rows, lane => {
    const jobs = jobsOfLane(t, lane);

    return sql<LaneCountRow>`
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

/**
 * The first queued jobs of the lanes after this one, in the order of `durable_job_claim`. It checks the skip scans, so it
 * must use none of their techniques: every bound is a constant, and every range has an `order by`.
 */
export function jobsAfterLane(t: Tables, lane: LaneKey, limit: number) {
  const order = ['queue', 'name', 'version', 'priority desc', 'next_run_at'];
  const ranges = [
    sql`queue > ${lane.queue}`,
    sql`queue = ${lane.queue} and name > ${lane.name}`,
    sql`queue = ${lane.queue} and name = ${lane.name} and version > ${lane.version}`,
    sql`queue = ${lane.queue} and name = ${lane.name} and version = ${lane.version} and priority < ${lane.priority}`,
  ].map(
    (range, equalColumns) => sql`
      select * from (
        select ${columnsOf('job', ['queue', 'name', 'version', 'priority', 'next_run_at', 'limit_key'])} from ${t.job} ${t.syntax.useIndex('durable_job_claim')}
        where state = 'queued' and ${range}
        order by ${new Raw(order.slice(equalColumns).join(', '))} limit ${t.syntax.limit(limit)}
      ) as part
    `,
  );

  return sql<
    Selected<(typeof ranges)[number]>
  >`select * from (${unionAll(ranges)}) as parts order by ${new Raw(order.join(', '))} limit ${limit}`;
}

type LaneRow = RowOf<keyof LaneKey>;

function laneRow(t: Tables, { queue, name, version, priority }: LaneKey): LaneRow {
  return { queue, name, version, priority: t.syntax.cast(priority, 'integer') };
}

function laneColumns({ queue, name, version, priority }: LaneRow): Statement {
  return sql`${queue} as queue, ${name} as name, ${version} as version, ${priority} as priority`;
}

/** The `from` and `where` of a query for the queued jobs `j` of a lane. */
function jobsOfLane(t: Tables, { queue, name, version, priority }: LaneRow): Statement {
  return sql`
    from ${t.job} j ${t.syntax.useIndex('durable_job_claim')}
    where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority} and j.state = 'queued'
  `;
}

/** A queued job's position in the order in which executors claim jobs: priority, due time, creation time. */
interface JobPosition extends LanePosition {
  readonly priority: number;
}

export function positionOfJob(t: Tables, scopeHash: string, id: string) {
  return sql`
    select ${columnsOf('job', ['priority', 'next_run_at', 'created_at'])}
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
) {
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

    return sql<LaneCountRow>`
      ${laneColumns(lane)}, 0 as first_due_at, 0 as scheduled, (
        select count(*) from (select 1 ${jobsOfLane(t, lane)} and ${isBefore} order by j.next_run_at limit ${limit}) as counted
      ) as due
    `;
  });
}
