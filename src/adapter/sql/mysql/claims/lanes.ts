import type { LaneKey } from '../../claims/lane.ts';
import { isStartable } from '../../claims/may-start.ts';
import type { Poll } from '../../dialect.ts';
import { oneOf } from '../../one-of.ts';
import { sql, type Raw, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/**
 * Each lane with its first due time, by a loose index scan. That needs `state` in the grouping. A recursive skip scan
 * is no alternative, because a correlated subquery can't seek to the start of a range.
 */
export function queuedLanes(t: Tables, since = 0): Statement {
  return sql`
    select state, queue, name, version, priority, min(next_run_at) as next_run_at
    from ${t.job} force index (durable_job_claim) where state = 'queued' ${since === 0 ? sql`` : sql`and next_run_at >= ${since}`}
    group by state, queue, name, version, priority
    limit 1000000
  `;
}

export function nextLanes(t: Tables, { queue, name, version, priority }: LaneKey, limit: number): Statement {
  return sql`
    select queue, name, version, priority from (${queuedLanes(t)}) as lanes
    where (queue, name, version, -priority) > (${queue}, ${name}, ${version}, ${-priority})
    order by queue, name, version, priority desc limit ${limit}
  `;
}

/** See `SqlDialect.pollLanes`. It lists all priorities, because the scan visits them anyway. */
export function pollLanes(t: Tables, { definitions, queues, now }: Poll): Statement {
  const requested = t.syntax.rows(definitions.map(({ name, version }) => [name, version]));
  // With an `order by`, the server would sort all jobs that are due at that time, although the index is in order.
  const ofFirstJob = (value: Raw | Statement) => sql`(
    select ${value} from ${t.job} j force index (durable_job_claim)
    where j.state = 'queued' and j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version
      and j.priority = lanes.priority and j.next_run_at = lanes.next_run_at
    limit 1
  )`;

  return sql`
    select lanes.queue, lanes.name, lanes.version, lanes.priority, lanes.next_run_at,
      ${ofFirstJob(sql`j.created_at`)} as created_at,
      lanes.next_run_at <= ${now} and not ${ofFirstJob(isStartable('j'))} as is_blocked, false as is_cutoff,
      settings.paused, settings.max_running,
      case when settings.max_running is null then 0 else (
        select count(*) from ${t.job} j force index (durable_job_claim) where j.state = 'running' and j.queue = lanes.queue
      ) end as running
    from (${queuedLanes(t)}) as lanes left join ${t.queue} settings on settings.name = lanes.queue
    where (lanes.name, lanes.version) in (${requested}) ${oneOf(sql`lanes.queue`, queues ?? undefined)}
  `;
}
