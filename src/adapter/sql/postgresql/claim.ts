import { v4 as uuidV4 } from 'uuid';
import type { Micros } from '../../../core/basics/clock.ts';
import { recordStarts } from '../attempts.ts';
import { andSuspicionAtMost, andUnkeyed, executorMayStart, isStartable, queueMayStart } from '../claims/conditions.ts';
import { hasState } from '../conditions.ts';
import type { Claim, Lane, LanePosition } from '../dialect.ts';
import { attemptColumnNames, attemptColumns, type StartedRow } from '../job-row.ts';
import type { Batch } from '../session.ts';
import { preparedOnce, Raw, sql, values, type Placeholders, type Statement, type Value } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';

/**
 * The literal LIMITs of the prepared claim statements. A literal LIMIT gives the planner a row estimate, and a bound
 * LIMIT outside it sets the batch size: with only a bound one, the generic plan expects a tenth of all due jobs.
 * Surplus rows aren't locked, because rows are locked as they are fetched. Small claims have their own statement,
 * because the plan for a large one would sort all of a small table.
 */
const plannedFor = [100, 500];

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). Rows are locked with
 * SKIP LOCKED, so concurrent claims neither collide nor wait. They are locked as they are fetched, so only those that
 * the claim takes. It starts fewer than `limit` only if the lanes have no other unlocked due job.
 *
 * @param limitedQueue a locked queue, whose free capacity also limits the number of jobs
 */
export function claimJobs(t: Tables, claim: Claim, limitedQueue?: string): Statement<StartedRow> {
  if (claim.lanes.length !== 1) {
    return lockAndStart(t, claim, 'lanes', { levels: JSON.stringify(levelsOf(claim)) }, limitedQueue, lock => {
      const limit = hidden(lock.limit);
      return sql`select ctid from (${lockInLanes(t, lock, sql`${lock.levels}::json`, limit)}) due limit ${limit}`;
    });
  }

  // Most claims have a single lane, which needs no merge and a fraction of the planning work.
  const { queue, name, version, priority, hasConcurrencyLimit, first } = claim.lanes[0]!;
  const { nextRunAt, createdAt } = claim.from ?? first ?? beginning;
  const lane = { queue, name, version, priority, hasConcurrencyLimit, nextRunAt, createdAt };

  return lockAndStart(t, claim, 'lane', lane, limitedQueue, lock => sql`
    select ctid from (
      select j.ctid from ${t.job} j
      where j.queue = ${lock.queue} and j.name = ${lock.name} and j.version = ${lock.version} and j.priority = ${lock.priority}
        and (j.next_run_at, j.created_at) >= (${lock.nextRunAt}, ${lock.createdAt}) and ${isDue(lock.now, lock)}
        and ${queueMayStart(t, lock.queue, lock.hasConcurrencyLimit)}
      order by j.next_run_at, j.created_at
      limit ${lock.atMost}
      for update of j skip locked
    ) due limit ${lock.limit}
  `); // prettier-ignore
}

/** See `SqlDialect.claimFromQueues`. The text doesn't depend on the number of queues, so it is prepared once. */
export function claimFromQueues(t: Tables, claims: readonly Claim[]): Statement<StartedRow> {
  const all = { ...claims[0]!, limit: claims.reduce((sum, { limit }) => sum + limit, 0) };
  const queues = JSON.stringify(claims.map(claim => ({ slots: claim.limit, levels: levelsOf(claim) })));

  return lockAndStart(t, all, 'queues', { queues }, undefined, lock => sql`
    select ctid from (
      select due.ctid
      from json_to_recordset(${lock.queues}::json) as queues(slots bigint, levels json)
      cross join lateral (
        select ctid from (${lockInLanes(t, lock, sql`queues.levels`, sql`queues.slots`)}) due limit queues.slots
      ) due
      limit ${lock.atMost}
    ) due limit ${hidden(lock.limit)}
  `); // prettier-ignore
}

/** What the query that locks the jobs of a claim is built from. */
interface Lock {
  readonly now: Statement;
  readonly limit: Statement;
  /** A literal that is at least `limit`, for the planner's row estimates. */
  readonly atMost: Raw;
  /** Further `and` conditions on the job `j`. */
  readonly conditions: Statement;
}

/**
 * @param shape names the text of `lock`
 * @param lock builds a query that locks the jobs and selects their `ctid`, with placeholders for `own`
 */
function lockAndStart<V extends Record<string, Value>>(
  t: Tables,
  { executorId, now, limit, maxSuspicion, unkeyedSince }: Claim,
  shape: string,
  own: V,
  limitedQueue: string | undefined,
  lock: (parts: Lock & Placeholders<V>) => Statement,
): Statement<StartedRow> {
  const planned = plannedFor.find(most => limit <= most);
  const atMost = planned ?? 2 ** Math.ceil(Math.log2(limit));
  const [isUnkeyed, isLimited] = [unkeyedSince !== undefined, limitedQueue !== undefined];
  const variant = `claim ${shape} ${atMost} ${maxSuspicion} ${isUnkeyed} ${isLimited}`;
  const common = {
    executorId,
    now,
    limit,
    token: tokenPrefix(),
    since: unkeyedSince ?? 0,
    limited: limitedQueue ?? '',
  };

  const statement = preparedOnce(t, variant, Object.assign(common, own), placeholders => {
    const given: Placeholders<typeof common> = placeholders;
    const conditions = sql`${andSuspicionAtMost(maxSuspicion)}${andUnkeyed(isUnkeyed ? given.since : undefined)}`;
    const due = sql`select ctid from due${isLimited ? sql` limit (${freeCapacityOf(t, given.limited)})` : sql``}`;

    return sql<StartedRow>`
      with due as (${lock({ ...placeholders, atMost: new Raw(String(atMost)), conditions })}),
      ${startedJobs(t, startDueJobs(t, given, due))}
    `;
  });

  return planned === undefined || isLimited ? { ...statement, isPrepared: false } : statement;
}

interface Starter {
  readonly executorId: string | Statement;
  readonly now: Micros | Statement;
  /** @default a new `tokenPrefix` */
  readonly token?: string | Statement;
}

/**
 * The update that starts locked jobs.
 *
 * @param due a query for their `ctid`
 * @param also further assignments, each beginning with a comma
 */
export function startDueJobs(
  t: Tables,
  { executorId, now, token = tokenPrefix() }: Starter,
  due: Statement,
  also = sql``,
): Statement {
  return sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${token} || encode(tidsend(j.ctid), 'hex'),
        executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1${also}
    where j.ctid = any(array(${due}))
      and ${hasState('j.state', 'queued')} and ${isStartable('j')}
      and ${executorMayStart(t, executorId)}
  `;
}

/**
 * Each job `j` of a claim gets a fencing token in UUIDv4 format: these 24 random characters, then 12 hex digits of the
 * row's `ctid`. That takes a third of the time of `gen_random_uuid` per row.
 */
function tokenPrefix(): string {
  return uuidV4().slice(0, 24);
}

/**
 * Takes one priority after the other, and merges its lanes before it locks anything:
 *
 * - `heads`: the first `depth` jobs of each lane.
 * - `open_lanes`: the lanes that may have more, each at the position of its last head.
 * - `candidates`: the heads, and more jobs of each lane that may have more among the first `limit`.
 *
 * If other transactions hold so many candidates that the claim isn't full, it continues in the open lanes, one after
 * the other. It must pass over the candidates there, because SKIP LOCKED doesn't skip a transaction's own locks.
 *
 * @param levels the result of `levelsOf`, as JSON
 */
function lockInLanes(t: Tables, lock: Lock, levels: Statement, limit: Statement): Statement {
  const dueInLane = (condition = sql``) => sql`
    select j.ctid, j.next_run_at, j.created_at from ${t.job} j
    where j.queue = lane.queue and j.name = lane.name and j.version = lane.version and j.priority = levels.priority
      and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
      and ${isDue(hidden(lock.now), lock)} ${condition}
    order by j.next_run_at, j.created_at
    limit ${lock.atMost}
  `;

  return sql`
    select locked.ctid
    from json_to_recordset(${levels}) as levels(priority integer, depth bigint, lanes json)
    cross join lateral (
      with heads as (
        select lane.queue, lane.name, lane.version, head.*,
          row_number() over (order by head.next_run_at, head.created_at) as rank
        from json_to_recordset(levels.lanes) as lane(
          queue varchar, name varchar, version varchar, has_limit boolean, next_run_at bigint, created_at bigint
        )
        cross join lateral (
          select due.*, row_number() over (rows unbounded preceding) as depth from (${dueInLane()}) due limit levels.depth
        ) head
        where ${queueMayStart(t, new Raw('lane.queue'), new Raw('lane.has_limit'))}
      ),
      open_lanes as (select * from heads where heads.depth = levels.depth),
      candidates as (
        select ctid, next_run_at, created_at from heads
        union
        select more.* from open_lanes lane
        cross join lateral (select * from (${dueInLane()}) due limit ${limit} - lane.rank + 1) more
        where lane.rank < ${limit}
      )
      select job.ctid
      from (select ctid from candidates order by next_run_at, created_at) candidate
      cross join lateral (
        select j.ctid from ${t.job} j where j.ctid = candidate.ctid and ${hasState('j.state', 'queued')}
        for update skip locked
      ) job
      union all
      select job.ctid
      from (select * from open_lanes order by rank) lane
      cross join lateral (
        ${dueInLane(sql`and j.ctid <> all(array(select ctid from candidates))`)} for update of j skip locked
      ) job
    ) locked
    limit ${lock.atMost}
  `;
}

const beginning: LanePosition = { nextRunAt: 0, createdAt: 0 };

/**
 * Hides a value from the planner. A custom plan that knows it looks cheaper than the generic plan, so PostgreSQL would
 * plan the prepared statement anew for each claim, which takes longer than running it.
 */
function hidden(value: Statement): Statement {
  return sql`(select ${value}::bigint)`;
}

function isDue(now: Statement, { conditions }: Lock): Statement {
  return sql`j.state = 'queued' and j.next_run_at <= ${now} ${conditions}`;
}

/**
 * The lanes by priority, highest first. `depth` is twice a lane's even share of the claim, so that few lanes must be
 * read a second time.
 */
function levelsOf({ lanes, limit }: Claim): object[] {
  const byPriority = new Map<number, Lane[]>();
  for (const lane of lanes) {
    const level = byPriority.get(lane.priority) ?? [];
    level.push(lane);
    byPriority.set(lane.priority, level);
  }

  return [...byPriority]
    .sort(([a], [b]) => b - a)
    .map(([priority, level]) => ({
      priority,
      depth: Math.min(limit, Math.ceil((2 * limit) / level.length)),
      lanes: level.map(toRecord),
    }));
}

function toRecord({ queue, name, version, hasConcurrencyLimit, first = beginning }: Lane): object {
  return {
    queue,
    name,
    version,
    has_limit: hasConcurrencyLimit,
    next_run_at: first.nextRunAt,
    created_at: first.createdAt,
  };
}

const startedColumns = attemptColumnNames.and(columnsOf('job', ['limit_key'])).and<{ row_id: string }>('row_id');

/**
 * The end of a statement that starts jobs: writes their attempt rows and returns the jobs.
 *
 * @param update an update of the jobs `j`
 */
export function startedJobs(t: Tables, update: Statement): Statement<StartedRow> {
  return sql`
    started as (${update} returning ${attemptColumns}, scope_hash, executor_id, started_at, limit_key, ctid as row_id),
    attempts as (${recordStarts(t, sql`started j where true`)})
    select ${startedColumns} from started
  `;
}

/**
 * The statements of a transaction that claims from the lanes of one queue with a concurrency limit. None needs the
 * result of another, so they can be sent together. The claim counts the running jobs itself. Only at READ COMMITTED
 * does its snapshot include the claims that were committed during the wait for the lock.
 *
 * The server commits these statements even if the process has exited meanwhile, which leaves jobs `interrupted` that
 * never began. So a long wait for the lock fails with a lock timeout.
 */
export function claimWithinLimit(t: Tables, claim: Claim, queue: string): Batch<StartedRow> {
  return [...batchSettings, lockQueues(t, [queue]), claimJobs(t, claim, queue)];
}

export const batchSettings = [
  sql`set transaction isolation level read committed`,
  sql`set local lock_timeout = '500ms'`,
];

/** How many more jobs of a locked queue may run. Null, which is no limit, if the concurrency limit has been removed. */
export function freeCapacityOf(t: Tables, queue: string | Statement): Statement {
  return sql`
    select greatest(0, q.max_running - (select count(*) from ${t.job} j where j.queue = q.name and j.state = 'running'))
    from ${t.queue} q
    where q.name = ${queue} and q.max_running is not null
  `;
}

const queueColumns = columnsOf('queue', ['name', 'paused', 'max_running'], 'q');

/**
 * Locks the rows of queues with a concurrency limit, in name order. Running jobs must be counted in a separate
 * statement: this one's snapshot predates the lock (measured: 11 jobs ran under a limit of 3).
 */
export function lockQueues(t: Tables, names: readonly string[]) {
  return sql`
    with limited(name) as (${values(names.map(name => [name]))})
    select ${queueColumns}
    from ${t.queue} q
    where q.name in (select name from limited)
    order by q.name
    for update
  `;
}
