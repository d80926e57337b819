import type { Micros } from '../../../core/basics/clock.ts';
import type { LaneKey, Poll, PolledRow, QueuedRange } from '../dialect.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { isStartable, polledColumns } from './conditions.ts';

/**
 * Always true, but PostgreSQL estimates a range as selective. Without it, it expects a hundred lanes per queue and may
 * JIT-compile the query on every poll, which takes hundreds of times longer than running it.
 */
const isAnyLane = new Raw('lanes.priority between -2147483648 and 2147483647');

/** A join with the first queued job `j`, in the order of `durable_job_claim`, of the first range that has one. */
type JoinFirstQueued = (tables: Tables, ranges: readonly QueuedRange[]) => Statement;

/**
 * `SqlDialect.pollLanes` as a skip scan of `durable_job_claim` from one lane's first job to the next lane's, so its cost
 * depends on the number of lanes that exist, not on jobs or on queues × definitions.
 *
 * The empty select gives `definitions` the columns' collation, so that its names sort as they do in the index.
 */
export function pollLanes(t: Tables, joinFirstQueued: JoinFirstQueued, poll: Poll) {
  const { definitions, queues, depth, floor, now } = poll;
  // If the right side is a bare column, SQLite sorts all jobs of the queue instead of reading the first in index order.
  const inQueue = queues === null ? sql`j.queue >= queues.queue` : sql`j.queue = (queues.queue || '')`;
  const step = sql`case when j.next_run_at > ${now} then 0 when j.priority <= ${floor ?? null} then ${depth} else 1 end`;

  return sql<PolledRow>`
    with recursive
    queues(queue) as (${values([...new Set(queues ?? [''])].map(queue => [queue]))}),
    definitions(name, version) as (
      select name, version from ${t.job} where 1 = 0
      union all
      select * from (${values(definitions.map(({ name, version }) => [name, version]))}) as requested
    ),
    lanes(queue, name, version, priority, next_run_at, created_at, is_startable, is_requested, depth) as (
      select ${laneColumns}, ${step}
      from queues ${joinFirstQueued(t, [{ when: always, where: inQueue }])}
      union all
      select ${laneColumns}, ${step} + case when ${inDefinition} then lanes.depth else 0 end
      from lanes ${joinFirstQueued(t, rangesAfterLane(poll))}
      where ${isAnyLane}
    )
    select ${polledColumns},
      lanes.next_run_at <= ${now} and not lanes.is_startable as is_blocked, lanes.depth >= ${depth} as is_cutoff,
      settings.paused, settings.max_running, (
        select count(*) from ${t.job} j where settings.max_running is not null and j.queue = lanes.queue and j.state = 'running'
      ) as running
    from lanes left join ${t.queue} settings on settings.name = lanes.queue
    where lanes.is_requested and ${isAnyLane}
  `;
}

const always = sql`1 = 1`;
const inName = sql`j.queue = lanes.queue and j.name = lanes.name`;
const inDefinition = sql`${inName} and j.version = lanes.version`;

const laneColumns = sql`
  j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, ${isStartable('j')},
  case when (j.name, j.version) in (select name, version from definitions) then true else false end
`;

/**
 * Where the lane after the current row of `lanes` may be, in index order. After a lane that wasn't requested, the scan
 * jumps to the next requested name, so that an executor with few definitions doesn't visit those of all the others.
 */
function rangesAfterLane({ queues, depth }: Poll): QueuedRange[] {
  const hasOtherVersions = sql`lanes.name in (select name from definitions group by name having count(*) > 1)`;
  const nextRequestedName = sql`(select min(d.name) from definitions d where d.name > lanes.name)`;

  return [
    {
      when: sql`lanes.is_requested and lanes.depth < ${depth}`,
      where: sql`${inDefinition} and j.priority < lanes.priority`,
    },
    { when: sql`not lanes.is_requested or ${hasOtherVersions}`, where: sql`${inName} and j.version > lanes.version` },
    { when: sql`lanes.is_requested`, where: sql`j.queue = lanes.queue and j.name > lanes.name` },
    { when: sql`not lanes.is_requested`, where: sql`j.queue = lanes.queue and j.name >= ${nextRequestedName}` },
    ...(queues === null ? [{ when: always, where: sql`j.queue > lanes.queue` }] : []),
  ];
}

/**
 * The jobs with a cancel request or no attempt left, among the first 1,000 due jobs of a lane (one queue, name, version
 * and priority). No claim can start them, so they block the jobs that are due after them.
 */
export function unstartableJobs(t: Tables, { queue, name, version, priority }: LaneKey, now: Micros) {
  return sql`
    with head as ${t.syntax.materialized} (
      select j.scope_hash, j.scope, j.id, ${isStartable('j')} as is_startable
      from ${t.job} j ${t.syntax.useIndex('durable_job_claim')}
      where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
        and j.state = 'queued' and j.next_run_at <= ${now}
      order by j.next_run_at, j.created_at
      limit 1000
    )
    select ${columnsOf('job', ['scope_hash', 'scope', 'id'])} from head where not is_startable
  `;
}
