import type { Micros } from '../../../core/basics/time.ts';
import type { LanePosition } from '../dialect.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import {
  effectiveLimits,
  freePlaces,
  isInLane,
  isQueuedInLane,
  keyRoom,
  laneRow,
  laneTypes,
  nextStartAt,
  ofFirstJob,
  opaqueTime,
} from './key-room.ts';
import type { KeyedLane, KeyFragments, KeyScan, SweptLane } from './key-statements.ts';

export const maxEndJobs = 100;
export const maxSweptJobs = 20_000;

const positionTypes = { ...laneTypes, lane: 'integer', next_run_at: 'bigint', created_at: 'bigint' } as const;
const byDueTime = sql`j.next_run_at, j.created_at`;
const noStatus = new Raw('null, null, null, null, null, null');

// A step of the skip scan is a scalar subquery, because SQLite has no lateral join. It returns the key's first due time
// (18 digits) and the key as one string: a second index lookup for the time would double the cost of the scan.
const timeOffset = new Raw('500000000000000000');
const packedJob = sql`cast(j.next_run_at + ${timeOffset} as text) || j.limit_key`;
const packedTime = sql`cast(substr(l.packed, 1, 18) as bigint) - ${timeOffset}`;
const packedKey = sql`substr(l.packed, 19)`;

/**
 * Finds keys that may have a job to start, without locks and without reading the jobs that wait for them. `turns`
 * skip-scans `durable_job_key_claim` from key to key. It continues with the lane's first key after the last (the step
 * in between has a null key), and stops where it began. `ends` are the jobs that have been due longest and shortest:
 * they reveal jobs without a key, and due keys among many that have only scheduled jobs.
 *
 * Each row has `lane`, an index into `scan.lanes`, and a `kind`:
 *
 * - `key`: a key with its state. `n` is its step, if the skip scan found it. `due_at` is that of its first job in the
 *   lane, and `ready_at` that of the job that may start next: null if it is in another lane. `is_full` is null if the
 *   key is paused.
 * - `unkeyed`: `n` jobs without a key at one end of the lane, of which the first was due at `due_at`.
 * - `scheduled`: the lane's first job that isn't due yet.
 * - `more`: the lane may have due jobs between its ends.
 * - `wrapped`: the skip scan has passed the lane's last key.
 * - `unfinished`: the skip scan ran out of steps, so the lane may have other keys.
 */
export function scanKeys(t: Tables, dialect: KeyFragments, scan: KeyScan): Statement {
  const now = opaqueTime(scan.now);
  const lanes = scan.lanes.map(({ lane, after }, index) => ({ ...positionRow(lane, index, lane.first), after }));
  const given = scan.lanes.flatMap(({ keys }, lane) => keys.map(key => ({ lane, limit_key: key })));
  const firstJob = (bound: Statement) => sql`(
    select ${packedJob} from ${t.job} j where ${isQueuedInLane} and j.limit_key ${bound}
    order by j.limit_key, j.next_run_at limit 1
  )`;
  const end = (name: string, orderBy: Statement) => sql`
    select l.lane, ${new Raw(`'${name}'`)} as side, j.limit_key, j.next_run_at
    from lanes l ${dialect.joinJobs(t, { where: isDueFromPosition(now), orderBy, limit: scan.endJobs, atMost: maxEndJobs })}
  `;
  const scheduled = sql`${isInLane} and j.state = 'queued' and j.next_run_at > ${now}`;
  const keys = sql`(
    select l.*, found.limit_key, found.step, found.first_due_at from found cross join lanes l where l.lane = found.lane and ${isAnyLane('found')}
  )`;

  return sql`
    with recursive
    lanes as ${t.syntax.materialized} (select * from ${dialect.rows(lanes, { ...positionTypes, after: 'varchar' })} given),
    turns(lane, queue, name, version, priority, after, packed, step, has_wrapped) as (
      select lane, queue, name, version, priority, after, cast(${timeOffset} as text) || after, 0, false from lanes
      union all
      select l.lane, l.queue, l.name, l.version, l.priority, l.after,
        case when l.packed is null then ${firstJob(sql`>= ''`)} else ${firstJob(sql`> ${packedKey}`)} end,
        l.step + 1, l.has_wrapped or l.packed is null
      from turns l
      where l.step < cast(${scan.steps} as integer) and ${isAnyLane('l')}
        and not (l.has_wrapped and (l.packed is null or coalesce(${packedKey} >= l.after, false)))
    ),
    ends as ${t.syntax.materialized} (
      ${end('first', byDueTime)} union all ${end('last', sql`j.next_run_at desc, j.created_at desc`)}
    ),
    found as ${t.syntax.materialized} (
      select lane, limit_key, min(step) as step, min(first_due_at) as first_due_at
      from (
        select lane, ${packedKey} as limit_key, step, ${packedTime} as first_due_at from turns l where step > 0
        union all select lane, limit_key, null, null from ends
        union all select lane, limit_key, null, null from ${dialect.rows(given, { lane: 'integer', limit_key: 'varchar' })} given
      ) all_keys
      where limit_key is not null
      group by lane, limit_key
    ),
    keys as ${t.syntax.materialized} (
      select l.*, coalesce(l.first_due_at, (
        select j.next_run_at from ${t.job} j where ${isQueuedInLane} and j.limit_key = l.limit_key order by j.next_run_at limit 1
      )) as due_at
      from (${effectiveLimits(t, keys)}) l
    ),
    rooms as ${t.syntax.materialized} (
      select l.*, case when l.due_at <= ${now} then ${keyRoom(t, dialect, scan.now)} end as room from keys l
    )
    select 'key' as kind, l.lane, l.limit_key, l.step as n, l.due_at, l.room, l.has_row, l.max_starts is not null as has_rate,
      case when l.is_paused then null when l.is_ordered then ${ofFirstJob(t, sql`case when ${isInLane} and j.state = 'queued' then j.next_run_at end`)} else l.due_at end as ready_at,
      case when l.is_paused then null when l.room <= 0 then ${freePlaces(t)} <= 0 else false end as is_full,
      case when l.room <= 0 then ${nextStartAt(t, scan.now)} end as next_start_at
    from rooms l
    union all
    select 'unkeyed', lane, null, count(*), min(next_run_at), ${noStatus} from ends where limit_key is null group by lane, side
    union all
    select 'scheduled', l.lane, j.limit_key, null, j.next_run_at, ${noStatus}
    from lanes l ${dialect.joinJobs(t, { where: scheduled, orderBy: byDueTime, limit: 1, atMost: 1 })}
    union all
    select 'more', lane, null, null, null, ${noStatus} from ends
    where side = 'first' group by lane having count(*) = cast(${scan.endJobs} as integer)
    union all
    select 'wrapped', lane, null, null, null, ${noStatus} from turns where step > 0 and packed is null
    union all
    select 'unfinished', lane, null, null, null, ${noStatus} from turns where step = cast(${scan.steps} as integer)
  `;
}

/** Reads up to `jobs` due jobs of each lane in the order of `durable_job_claim`, from a position. */
export function sweepLanes(
  t: Tables,
  dialect: KeyFragments,
  lanes: readonly SweptLane[],
  jobs: number,
  now: Micros,
): Statement {
  const rows = lanes.map(({ lane, from }, index) => positionRow(lane, index, from));
  const where = isDueFromPosition(opaqueTime(now));
  const swept = dialect.joinJobs(t, { where, orderBy: byDueTime, limit: jobs, atMost: maxSweptJobs });

  return sweptKeys(sql`${dialect.rows(rows, positionTypes)} l ${swept}`, new Raw('l.lane'));
}

/**
 * Returns a row for each lane and limit key of the jobs `j`, also for null: `n` jobs, of which the first was due at
 * `due_at`. The row with a lane's last job has its position in `next_run_at` and `created_at`.
 */
export function sweptKeys(jobs: Statement, lane: Raw): Statement {
  return sql`
    select lane, limit_key, count(*) as n, min(next_run_at) as due_at,
      max(case when is_last then next_run_at end) as next_run_at, max(case when is_last then created_at end) as created_at
    from (
      select ${lane}, j.limit_key, j.next_run_at, j.created_at,
        row_number() over (partition by ${lane} order by j.next_run_at desc, j.created_at desc) = 1 as is_last
      from ${jobs}
    ) swept
    group by lane, limit_key
  `;
}

function positionRow(lane: KeyedLane, index: number, from: LanePosition = { nextRunAt: 0, createdAt: 0 }) {
  return { ...laneRow(lane, lane.limit), lane: index, next_run_at: from.nextRunAt, created_at: from.createdAt };
}

function isDueFromPosition(now: Statement): Statement {
  return sql`
    ${isInLane} and j.state = 'queued' and (j.next_run_at, j.created_at) >= (l.next_run_at, l.created_at) and j.next_run_at <= ${now}
  `;
}

/** Always true, but PostgreSQL estimates a range as selective. Expecting many rows, it would JIT-compile the query. */
function isAnyLane(alias: string): Raw {
  return new Raw(`${alias}.lane between 0 and 2147483647`);
}
