import { microsOfMs, type Micros } from '../../../core/basics/time.ts';
import type { Limit } from '../../../core/job/limit.ts';
import type { LaneKey } from '../dialect.ts';
import { hasState } from '../has-state.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { KeyFragments } from './key-statements.ts';

// The SQL form of `effectiveLimit` and `keyCapacity`. The fragments read a row `l` of `effectiveLimits`.

/** The room of a key without limits. */
export const unlimitedRoom = 2_000_000_000;
const unlimited = new Raw(String(unlimitedRoom));

/** The columns that describe a lane and the limits of its definition. */
export const laneTypes = {
  queue: 'varchar',
  name: 'varchar',
  version: 'varchar',
  priority: 'integer',
  defined_running: 'integer',
  defined_starts: 'integer',
  defined_period: 'bigint',
  defined_order: 'boolean',
} as const;

/** A missing limit is undefined, so that it is left out of the JSON. */
export function laneRow({ queue, name, version, priority }: LaneKey, { concurrency, rate, ordered }: Limit) {
  return {
    queue,
    name,
    version,
    priority,
    defined_running: concurrency ?? undefined,
    defined_starts: rate?.max,
    defined_period: rate === null ? undefined : microsOfMs(rate.perMs),
    defined_order: ordered,
  };
}

/**
 * Hides a time from the planner. A plan for a known time looks cheaper than the generic one, so PostgreSQL would plan the
 * prepared statement for each execution, which takes longer than running it.
 */
export function opaqueTime(time: Micros): Statement {
  return sql`(select cast(${time} as bigint))`;
}

/** Whether the job `j` is in the lane of the row `l`. */
export const isInLane = sql`j.queue = l.queue and j.name = l.name and j.version = l.version and j.priority = l.priority`;

/** The queued jobs `j` of the lane `l` in the index `durable_job_key_claim`. Needs a condition on `j.limit_key`. */
export const isQueuedInLane = sql`${isInLane} and ${hasState('j.state', 'queued')}`;

/**
 * Adds the limits that apply to each of `keys`, which have `limit_key` and the columns of `laneTypes`.
 */
export function effectiveLimits(t: Tables, keys: Statement): Statement {
  return sql`
    select k.*, o.limit_key is not null as has_row, coalesce(o.paused, false) as is_paused,
      k.defined_order and k.limit_key <> '' as is_ordered,
      case when k.limit_key = '' then null when k.defined_order then 1 else coalesce(o.max_running, k.defined_running) end as max_running,
      case when k.limit_key <> '' then coalesce(o.max_starts, k.defined_starts) end as max_starts,
      coalesce(cast(o.period_ms as bigint) * 1000, k.defined_period) as period
    from ${keys} k left join ${t.limitKey} o on o.limit_key = k.limit_key
  `;
}

/**
 * How many jobs of the key `l` may start now; 0 or less if none. Exact only in a statement that began after the key was
 * locked: an earlier snapshot misses the starts of the lock's previous holder.
 */
export function keyRoom(t: Tables, { least }: KeyFragments, now: Micros): Statement {
  return sql`case when l.is_paused then 0 else ${least}(${freePlaces(t)}, ${freeStarts(t, now)}) end`;
}

export function freePlaces(t: Tables): Statement {
  return sql`case when l.max_running is null then ${unlimited} else l.max_running - (
    select count(*) from ${t.job} r where r.limit_key = l.limit_key and ${hasState('r.state', 'running')}
  ) end`;
}

function freeStarts(t: Tables, now: Micros): Statement {
  return sql`case when l.max_starts is null then ${unlimited} else l.max_starts - (
    select count(*) from ${startsInPeriod(t, now)}
  ) end`;
}

/** When the rate limit of the key `l` allows the next start; null unless the rate is used up. */
export function nextStartAt(t: Tables, now: Micros): Statement {
  return sql`case when l.max_starts is not null then l.period + (
    select s.started_at
    from (select a.started_at, row_number() over (order by a.started_at desc) as nth from ${startsInPeriod(t, now)}) s
    where s.nth = l.max_starts
  ) end`;
}

/** The SQL form of `rateWindowStart` and `rateWindowEnd`. */
function startsInPeriod(t: Tables, now: Micros): Statement {
  const at = opaqueTime(now);

  return sql`
    ${t.attempt} a
    where a.limit_key = l.limit_key and a.started_at > ${at} - l.period
      and a.started_at <= ${at} + case when l.period > 60000000 then l.period else 60000000 end
  `;
}

/**
 * A value of the only job `j` of the ordered key `l` that may start: the oldest that is unfinished or interrupted. Keys
 * are compared with `>=`: with `=`, PostgreSQL may search `durable_job_listing` for a frequent key, past all finished jobs.
 */
export function ofFirstJob(t: Tables, value: Statement): Statement {
  return sql`(
    select case when j.limit_key = l.limit_key then ${value} end
    from ${t.job} j
    where j.limit_key >= l.limit_key and (j.finished_at is null or j.state = 'interrupted')
    order by j.limit_key, j.created_at, j.scope_hash, j.id
    limit 1
  )`;
}
