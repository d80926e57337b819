import { laneKeyColumns } from '../claims/conditions.ts';
import type { LaneKey, QueuedRange } from '../dialect.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * The lanes (distinct combinations of queue, name, version and priority) that follow `after` in the index
 * `durable_job_claim`. A skip scan: one or two index lookups per lane, regardless of the number of queued jobs.
 */
export function nextLanes(t: Tables, after: LaneKey, limit: number) {
  return sql`
    with recursive lanes(queue, name, version, priority, ordinal) as (
      select ${after.queue}::varchar, ${after.name}::varchar, ${after.version}::varchar, ${after.priority}::integer, 0
      union all
      select next.queue, next.name, next.version, next.priority, lanes.ordinal + 1
      from lanes cross join lateral (
        (
          select j.queue, j.name, j.version, j.priority
          from ${t.job} j
          where j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.priority < lanes.priority
            and j.state = 'queued'
          order by j.priority desc limit 1
        )
        union all
        (
          select j.queue, j.name, j.version, j.priority
          from ${t.job} j
          where (j.queue, j.name, j.version) > (lanes.queue, lanes.name, lanes.version) and j.state = 'queued'
          order by j.queue, j.name, j.version, j.priority desc limit 1
        )
        limit 1
      ) next
      where lanes.ordinal < ${limit}
    )
    select ${laneKeyColumns} from lanes where ordinal > 0
  `;
}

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
