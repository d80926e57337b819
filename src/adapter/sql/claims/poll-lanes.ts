import type { Tables } from '../tables.ts';
import type { PollRequest } from '../dialect.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { isStartable } from './may-start.ts';

/**
 * Equivalent to `is not null` for a priority, but PostgreSQL estimates a range as selective. With `is not null` it
 * expects 10,000 lanes (see `pollLanes`) per job definition and JIT-compiles the query on every poll, which takes
 * hundreds of times longer than running it.
 */
const isAnyPriority = new Raw('between -2147483648 and 2147483647');

/**
 * The query with which an executor polls for jobs. For each lane (the queued jobs with one queue, name, version and
 * priority) that matches the request, it returns the due and creation time of the job that is due first, and the
 * queue's settings. It takes no locks and skip-scans `durable_job_claim`, so its cost depends on the number of lanes,
 * not jobs; `queue in (…) order by …` would sort every due row.
 *
 * `first_position` is one string, `<next_run_at> <created_at>`, because each column would cost another index lookup. It
 * ends in `blocked` if that job is due but can't start, because it has a cancel request or no attempt left.
 */
export function pollLanes(t: Tables, { definitions, queues }: PollRequest, now: Micros): Statement {
  return sql`
    with recursive
    queues(queue) as (${queues === null ? queuedQueues(t) : values(queues.map(queue => [queue]))}),
    definitions(name, version) as (${values(definitions.map(({ name, version }) => [name, version]))}),
    lanes(queue, name, version, priority) as (
      select queues.queue, definitions.name, definitions.version, (
        select j.priority from ${t.job} j
        where j.queue = queues.queue and j.name = definitions.name and j.version = definitions.version and j.state = 'queued'
        order by j.priority desc limit 1
      )
      from queues cross join definitions
      where queues.queue is not null
      union all
      select lanes.queue, lanes.name, lanes.version, (
        select j.priority from ${t.job} j
        where j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.state = 'queued'
          and j.priority < lanes.priority
        order by j.priority desc limit 1
      )
      from lanes
      where lanes.priority ${isAnyPriority}
    )
    select lanes.queue, lanes.name, lanes.version, lanes.priority, (
      select j.next_run_at || ' ' || j.created_at
        || case when j.next_run_at <= ${now} and not ${isStartable('j')} then ' blocked' else '' end
      from ${t.job} j
      where j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.priority = lanes.priority
        and j.state = 'queued'
      order by j.next_run_at, j.created_at limit 1
    ) as first_position, settings.paused, settings.max_running, (
      select count(*) from ${t.job} j where settings.max_running is not null and j.queue = lanes.queue and j.state = 'running'
    ) as running
    from lanes left join ${t.queue} settings on settings.name = lanes.queue
    where lanes.priority ${isAnyPriority}
  `;
}

/** Every queue with queued jobs, at one index lookup per queue. */
function queuedQueues(t: Tables): Statement {
  return sql`
    select * from (select j.queue from ${t.job} j where j.state = 'queued' order by j.queue limit 1) as first_queue
    union all
    select (select j.queue from ${t.job} j where j.state = 'queued' and j.queue > queues.queue order by j.queue limit 1)
    from queues
    where queues.queue is not null
  `;
}
