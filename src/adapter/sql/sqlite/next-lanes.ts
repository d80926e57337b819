import type { LaneKey } from '../dialect.ts';
import type { Tables } from '../tables.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/**
 * The lanes (distinct combinations of queue, name, version and priority) that follow `after` in the index
 * `durable_job_claim`. A skip scan: a few index lookups per lane, regardless of the number of queued jobs. A lane is
 * encoded as a JSON array, because a scalar subquery has one column. The row comparison `(queue, name, version) > …` is
 * avoided because SQLite would step through all jobs of the previous lane.
 */
export function nextLanes(t: Tables, after: LaneKey, limit: number): Statement {
  const { queue, name, version, priority } = after;
  const firstLane = (where: Statement) => sql`(
    select json_array(j.queue, j.name, j.version, j.priority)
    from ${t.job} j
    where ${where} and j.state = 'queued'
    order by j.queue, j.name, j.version, j.priority desc
    limit 1
  )`;

  return sql`
    with recursive lanes(lane, ordinal) as (
      select json_array(${queue}, ${name}, ${version}, ${priority}), 0
      union all
      select coalesce(
        ${firstLane(sql`j.queue = ${its.queue} and j.name = ${its.name} and j.version = ${its.version} and j.priority < ${its.priority}`)},
        ${firstLane(sql`j.queue = ${its.queue} and j.name = ${its.name} and j.version > ${its.version}`)},
        ${firstLane(sql`j.queue = ${its.queue} and j.name > ${its.name}`)},
        ${firstLane(sql`j.queue > ${its.queue}`)}
      ), ordinal + 1
      from lanes
      where lane is not null and ordinal < ${limit}
    )
    select ${its.queue} as queue, ${its.name} as name, ${its.version} as version, ${its.priority} as priority
    from lanes
    where lane is not null and ordinal > 0
  `;
}

/** The fields of the JSON array `lane`. */
const its = {
  queue: new Raw(`json_extract(lane, '$[0]')`),
  name: new Raw(`json_extract(lane, '$[1]')`),
  version: new Raw(`json_extract(lane, '$[2]')`),
  priority: new Raw(`json_extract(lane, '$[3]')`),
};
