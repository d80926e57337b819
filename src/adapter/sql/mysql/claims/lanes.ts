import { isStartable, type LaneKey } from '../../claims/conditions.ts';
import type { Poll } from '../../dialect.ts';
import { list, Raw, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey, hasKey } from '../by-key.ts';
import { firstInRange, hasRowId, rowIdOf, withDeepRecursion } from '../skip-scan.ts';

export function nextLanes(t: Tables, after: LaneKey, limit: number): Statement {
  return sql`with recursive ${queuedLanes(t, after, limit)} select queue, name, version, priority from lanes order by ordinal`;
}

/** The recursive CTE `lanes`, with the row id of each lane's first job. */
export function queuedLanes(t: Tables, after: LaneKey, limit: number): Statement {
  const follows = ({ queue, name, version, priority }: Record<keyof LaneKey, string | number | Statement>) => sql`(
    j.queue > ${queue} or (j.queue = ${queue} and (j.name > ${name} or (j.name = ${name}
      and (j.version > ${version} or (j.version = ${version} and j.priority < ${priority})))))
  )`;
  const ofLast = { queue: sql`l.queue`, name: sql`l.name`, version: sql`l.version`, priority: sql`l.priority` };
  const next = firstQueued(t, 'heads.row_id', follows(ofLast));

  return sql`
    heads(row_id, ordinal) as (
      select * from (select ${rowIdOf('j')} as row_id, 1 as ordinal ${fromQueued(t, follows(after))}) as head
      union all
      select ${next}, ordinal + 1 from heads where row_id is not null and ordinal < ${limit}
    ),
    lanes as (
      select c.queue, c.name, c.version, c.priority, row_id, ordinal
      from heads straight_join ${t.job} c ${byPrimaryKey} on ${hasRowId('c', 'row_id')}
    )
  `;
}

/** See `firstInRange`. `l` is a queued job. */
export function firstQueued(t: Tables, from: string, range: Statement, value?: Raw): Statement {
  return firstInRange(t, 'durable_job_claim', from, sql`j.state >= l.state and j.state <= l.state and ${range}`, value);
}

/** See `SqlDialect.pollLanes`. A skip scan in which each row of `lanes` points to the first job of the next lane. */
export function pollLanes(t: Tables, poll: Poll): Statement {
  const { definitions, queues, now } = poll;
  // With the name last, the names of a version are one list, in which the server searches by bisection.
  const isRequested = sql`${isInQueues('c', queues)} and ${hasKey(
    ['c.version', 'c.name'],
    definitions.map(({ name, version }) => [version, name]),
  )}`;
  const depth = sql`
    (c.next_run_at <= ${now}) + if((c.queue, c.name, c.version) = (lanes.queue, lanes.name, lanes.version), lanes.depth, 0)
  `;
  const next = firstQueued(t, 'lanes.next_id', afterLane(poll, sql`${isRequested} and ${depth} < ${poll.depth}`));

  return withDeepRecursion(sql`
    with recursive lanes as (
      select * from (
        select queue, name, version, priority, next_run_at, created_at, 0 as is_startable, 0 as is_requested, 0 as depth,
          ${rowIdOf('j')} as next_id
        ${fromQueued(t, sql`true`)}
      ) as head
      union all
      select c.queue, c.name, c.version, c.priority, c.next_run_at, c.created_at, ${isStartable('c')}, ${isRequested},
        ${depth}, ${next}
      from lanes straight_join ${t.job} c ${byPrimaryKey} on ${hasRowId('c', 'lanes.next_id')}
    )
    select lanes.queue, lanes.name, lanes.version, lanes.priority, lanes.next_run_at, lanes.created_at,
      lanes.next_run_at <= ${now} and not lanes.is_startable as is_blocked, lanes.depth >= ${poll.depth} as is_cutoff,
      settings.paused, settings.max_running,
      case when settings.max_running is null then 0 else (
        select count(*) from ${t.job} j force index (durable_job_claim) where j.state = 'running' and j.queue = lanes.queue
      ) end as running
    from lanes left join ${t.queue} settings on settings.name = lanes.queue
    where lanes.is_requested
  `);
}

/** Where the next requested lane after that of the job `l` may be. A null bound makes its range empty. */
function afterLane({ definitions, queues }: Poll, hasLowerPriorities: Statement): Statement {
  const names = [...new Set(definitions.map(({ name }) => name))];

  return sql`(
    ${queues === null ? sql`j.queue > l.queue` : sql`j.queue >= ${nextOf('l.queue', queues)}`}
    or (j.queue = if(${isInQueues('l', queues)}, l.queue, null) and (
      j.name >= ${nextOf('l.name', names)} or (j.name = if(l.name in (${list(names)}), l.name, null) and (
        j.version > l.version or (j.version = l.version and j.priority < if(${hasLowerPriorities}, l.priority, null))
      ))
    ))
  )`;
}

function isInQueues(job: string, queues: Poll['queues']): Statement {
  return queues === null ? sql`true` : sql`${new Raw(job)}.queue in (${list(queues)})`;
}

/** The least of the texts that is greater than the column, or null. A subquery can't be the bound of a range. */
function nextOf(column: string, texts: readonly string[]): Statement {
  const inByteOrder = [...texts].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  // A binary search, because the server evaluates it for every lane.
  const search = (low: number, high: number): Statement => {
    const middle = Math.floor((low + high) / 2);
    return low === high
      ? sql`${inByteOrder[low] ?? null}`
      : sql`if(${new Raw(column)} < ${inByteOrder[middle]!}, ${search(low, middle)}, ${search(middle + 1, high)})`;
  };

  return search(0, texts.length);
}

function fromQueued(t: Tables, range: Statement): Statement {
  return sql`
    from ${t.job} j force index (durable_job_claim) where j.state = 'queued' and ${range}
    order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at limit 1
  `;
}
