import type { Tables } from '../tables.ts';
import type { LookRequest } from '../dialect.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { isStartable } from './is-startable.ts';

/**
 * Any priority, but no null. PostgreSQL takes a range for rare. From `is not null` it would expect ten thousand lanes for each definition,
 * and compile such a costly statement (`jit`) for each poll anew, which takes hundreds of times as long as the look.
 */
const isThere = new Raw('between -2147483648 and 2147483647');

/**
 * Look: for the lanes that a request matches, their priorities and where the first job of each stands, by skips through the index
 * `durable_job_claim`. A plain read whose cost follows the number of lanes, not of jobs; measured against `queue in (…)
 * order by …`, which sorts every due row. A place is one text, as each column would cost another step through the index.
 * It ends in `blocked` if that job is due and no claim may start it.
 */
export function look(t: Tables, { definitions, queues }: LookRequest, now: Micros): Statement {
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
      where lanes.priority ${isThere}
    )
    select lanes.queue, lanes.name, lanes.version, lanes.priority, (
      select j.next_run_at || ' ' || j.created_at
        || case when j.next_run_at <= ${now} and not ${isStartable('j')} then ' blocked' else '' end
      from ${t.job} j
      where j.queue = lanes.queue and j.name = lanes.name and j.version = lanes.version and j.priority = lanes.priority
        and j.state = 'queued'
      order by j.next_run_at, j.created_at limit 1
    ) as first_place, settings.paused, settings.max_running, (
      select count(*) from ${t.job} j where settings.max_running is not null and j.queue = lanes.queue and j.state = 'running'
    ) as running
    from lanes left join ${t.queue} settings on settings.name = lanes.queue
    where lanes.priority ${isThere}
  `;
}

/** Every queue in which something waits, each found by one step through the index. */
function queuedQueues(t: Tables): Statement {
  return sql`
    select * from (select j.queue from ${t.job} j where j.state = 'queued' order by j.queue limit 1) as first_queue
    union all
    select (select j.queue from ${t.job} j where j.state = 'queued' and j.queue > queues.queue order by j.queue limit 1)
    from queues
    where queues.queue is not null
  `;
}
