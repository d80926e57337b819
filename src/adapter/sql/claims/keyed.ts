import { microsOfMs, type Micros } from '../../../core/basics/clock.ts';
import type { Limit } from '../../../core/job/limit.ts';
import type { LaneKey, LanePosition, Start } from '../dialect.ts';
import { hasState } from '../conditions.ts';
import { Raw, sql, values, type Statement } from '../statement.ts';
import { ofSuspendedHolder } from '../steps.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import type { KeyClaim, KeyedLane, KeyFragments, KeyScan, ScannedRow, SweptLane, SweptRow } from './key-statements.ts';
import { andSuspicionAtMost, isStartable, queueMayStart } from './conditions.ts';

// The SQL form of `effectiveLimit` and `keyCapacity`. The fragments read a row `l` of `effectiveLimits`.

/** The room of a key without limits. */
export const unlimitedRoom = 2_000_000_000;
const unlimited = new Raw(String(unlimitedRoom));

/** The columns that describe a lane and the limits of its definition. */
const laneTypes = {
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
function laneRow({ queue, name, version, priority }: LaneKey, { concurrency, rate, ordered }: Limit) {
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
function opaqueTime(time: Micros): Statement {
  return sql`(select cast(${time} as bigint))`;
}

/** Whether the job `j` is in the lane of the row `l`. */
const isInLane = sql`j.queue = l.queue and j.name = l.name and j.version = l.version and j.priority = l.priority`;

/** The queued jobs `j` of the lane `l` in the index `durable_job_key_claim`. Needs a condition on `j.limit_key`. */
const isQueuedInLane = sql`${isInLane} and ${hasState('j.state', 'queued')}`;

/**
 * Adds the limits that apply to each of `keys`, which have `limit_key` and the columns of `laneTypes`.
 */
function effectiveLimits(t: Tables, keys: Statement): Statement {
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
function keyRoom(t: Tables, { least }: KeyFragments, now: Micros): Statement {
  return sql`case when l.is_paused then 0 else ${least}(${freePlaces(t)}, ${freeStarts(t, now)}) end`;
}

function freePlaces(t: Tables): Statement {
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
function nextStartAt(t: Tables, now: Micros): Statement {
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

/** A value of the only job `j` of the ordered key `l` that may start: a suspended workflow, or else the oldest. */
function ofFirstJob(
  t: Tables,
  lanes: ReadonlyArray<{ readonly lane: Pick<KeyedLane, 'limit'> }>,
  value: Statement,
): Statement {
  if (!lanes.some(({ lane }) => lane.limit.readsSteps)) {
    return ofOldestJob(t, value);
  }

  const ofHolder = (wanted: Statement) => ofSuspendedHolder(t, sql`l.limit_key`, wanted);
  return sql`case when ${ofHolder(sql`1`)} is null then ${ofOldestJob(t, value)} else ${ofHolder(value)} end`;
}

/**
 * A value of the oldest job `j` of the key `l` that is unfinished or interrupted. Keys
 * are compared with `>=`: with `=`, PostgreSQL may search `durable_job_listing` for a frequent key, past all finished jobs.
 */
function ofOldestJob(t: Tables, value: Statement): Statement {
  return sql`(
    select case when j.limit_key = l.limit_key then ${value} end
    from ${t.job} j
    where j.limit_key >= l.limit_key and (j.finished_at is null or j.state = 'interrupted')
    order by j.limit_key, j.created_at, j.scope_hash, j.id
    limit 1
  )`;
}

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
export function scanKeys(t: Tables, dialect: KeyFragments, scan: KeyScan) {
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

  return sql<ScannedRow>`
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
      case when l.is_paused then null when l.is_ordered then ${ofFirstJob(t, scan.lanes, sql`case when ${isInLane} and j.state = 'queued' then j.next_run_at end`)} else l.due_at end as ready_at,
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
): Statement<SweptRow> {
  const rows = lanes.map(({ lane, from }, index) => positionRow(lane, index, from));
  const where = isDueFromPosition(opaqueTime(now));
  const swept = dialect.joinJobs(t, { where, orderBy: byDueTime, limit: jobs, atMost: maxSweptJobs });

  return sweptKeys(sql`${dialect.rows(rows, positionTypes)} l ${swept}`, new Raw('l.lane'));
}

/**
 * Returns a row for each lane and limit key of the jobs `j`, also for null: `n` jobs, of which the first was due at
 * `due_at`. The row with a lane's last job has its position in `next_run_at` and `created_at`.
 */
export function sweptKeys(jobs: Statement, lane: Raw) {
  return sql<SweptRow>`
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

const types = { ...laneTypes, limit_key: 'varchar', turn: 'integer', has_queue_limit: 'boolean' } as const;

/**
 * The steps of a claim that choose its jobs: the first job of each key, then the second of each, as far as the keys have
 * room. A key's jobs in several lanes share its room, and the one that has been due longest comes first. The step `due`
 * has each job's `row_id`.
 *
 * @param isLocked whether this transaction holds the lock of the key `l`
 */
export function jobsInTurns(t: Tables, dialect: KeyFragments, claim: KeyClaim, isLocked: Statement): Statement {
  const { keys, now, depth, maxSuspicion } = claim;
  const { rowId } = dialect;
  const rows = keys.map(({ key, lane }, turn) => {
    return { ...laneRow(lane, lane.limit), limit_key: key, turn, has_queue_limit: lane.hasConcurrencyLimit };
  });
  const isDue = sql`j.next_run_at <= ${opaqueTime(now)} and ${isStartable('j')} ${andSuspicionAtMost(maxSuspicion)}`;
  const lock = (where: Statement, limit: number) => sql`
    select j.${rowId} as row_id, j.next_run_at, j.created_at, l.limit_key, l.turn, l.room
    from keys l ${dialect.joinJobs(t, { where, orderBy: sql`j.next_run_at, j.created_at`, limit, atMost: Math.max(limit, 500), locks: true })}
  `;
  const firstOfOrdered = sql`
    j.${rowId} = case when l.is_ordered and l.room > 0 then ${ofFirstJob(t, keys, sql`j.${rowId}`)} end
    and (${isInLane} and j.state = 'queued' and ${isDue}) is true
  `;
  const dueLongest = sql`
    j.limit_key = case when not l.is_ordered and l.room > 0 then l.limit_key end and ${isQueuedInLane} and ${isDue}
  `;

  return sql`
    keys as ${t.syntax.materialized} (
      select l.*, ${keyRoom(t, dialect, now)} as room
      from (${effectiveLimits(t, dialect.rows(rows, types))}) l
      where ${isLocked} and ${queueMayStart(t, new Raw('l.queue'), new Raw('l.has_queue_limit'))}
    ),
    candidates as (
      ${lock(dueLongest, depth)}
      ${keys.some(({ lane }) => lane.limit.ordered) ? sql`union all ${lock(firstOfOrdered, 1)}` : sql``}
    ),
    due as (
      select row_id
      from (
        select c.*, row_number() over (partition by c.limit_key order by c.next_run_at, c.created_at) as nth
        from candidates c
      ) ranked
      where nth <= room
      order by nth, turn
      limit (select cast(${claim.limit} as integer))
    )
  `;
}

/** The `keep` of a job that `jobsInTurns` has chosen. A rate limit counts attempt rows, so they must be kept. */
export const keepOfStarted = sql`case when limit_key in (select k.limit_key from keys k where k.max_starts is not null) then null else keep end`;

/**
 * What keeps a queued job from starting without locks: its queue's concurrency limit, or its limit key. A job with a key
 * has a row for each active executor, whose `metadata` has the limits of its definitions. The starting one comes first.
 */
export function limitsOfJob(t: Tables, { scopeHash, id, executorId }: Omit<Start, 'lockedQueue'>) {
  return sql`
    select ${columnsOf('job', ['queue', 'name', 'version', 'limit_key'], 'j')}, ${columnsOf('queue', ['max_running'], 'q')}, ${columnsOf('executor', ['metadata'], 'e')}
    from ${t.job} j
    left join ${t.queue} q on q.name = j.queue
    left join ${t.executor} e on j.limit_key <> '' and e.state = 'active'
    where j.scope_hash = ${scopeHash} and j.id = ${id} and ${hasState('j.state', 'queued')}
      and (q.max_running is not null or j.limit_key <> '') and not coalesce(q.paused, false)
    order by e.id = ${executorId} desc, e.started_at desc
  `;
}

/** Locks a key's row, and waits for it if necessary. An upsert, because the row may be missing or pruned meanwhile. */
export function lockKey(t: Tables, key: string): Statement {
  return t.syntax.upsert({
    table: t.limitKey,
    key: ['limit_key'],
    columns: ['limit_key', 'paused'],
    rows: values([[key, false]]),
    overwrite: [],
    merge: stored => sql`paused = ${stored('paused')}`,
  });
}

/** For the update that starts one job: whether its limit key allows that, and its `keep` (see `keepOfStarted`). */
export function keyRuleOf(t: Tables, dialect: KeyFragments, start: Start): { mayStart: Statement; keep: Statement } {
  const { lockedKey, scopeHash, id, now } = start;
  if (lockedKey === undefined) {
    return { mayStart: sql`coalesce(limit_key, '') = ''`, keep: sql`keep` };
  }
  if (lockedKey.limit === null) {
    return { mayStart: sql`(limit_key = ${lockedKey.key}) is true`, keep: sql`keep` };
  }

  const anyLane = { queue: '', name: '', version: '', priority: 0 };
  const row = { ...laneRow(anyLane, lockedKey.limit), limit_key: lockedKey.key };
  const limits = sql`(${effectiveLimits(t, dialect.rows([row], { ...laneTypes, limit_key: 'varchar' }))}) l`;
  // A number, because PostgreSQL has no `max` of booleans.
  const isThisJob = sql`case when j.scope_hash = ${scopeHash} and j.id = ${id} then 1 else 0 end`;
  const isFirst = sql`${ofFirstJob(t, [{ lane: { limit: lockedKey.limit } }], isThisJob)} = 1`;

  return {
    mayStart: sql`(limit_key = ${lockedKey.key}) is true and exists (
      select 1 from ${limits} where ${keyRoom(t, dialect, now)} > 0 and (not l.is_ordered or ${isFirst})
    )`,
    keep: sql`case when (select l.max_starts from ${limits}) is null then keep end`,
  };
}
