import type { Micros } from '../../../../core/basics/time.ts';
import type { Tables } from '../../tables.ts';
import type { Claim, Lane, LanePosition } from '../../dialect.ts';
import { Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../conditions.ts';
import { andSuspicionAtMost, andUnkeyed, queueMayStart } from '../../claims/conditions.ts';

/**
 * Locks up to `limit` due jobs of the given lanes (a lane is one queue, name, version and priority) with SKIP LOCKED,
 * and selects their `ctid`. Rows are locked as they are fetched, so only those that the claim takes are locked. It
 * returns fewer only if the lanes have no other unlocked due job.
 *
 * @param atMost a literal that is at least `limit`, for the planner's row estimates
 */
export function lockDueJobs(t: Tables, claim: Claim, atMost: Raw): Statement {
  return claim.lanes.length === 1
    ? sql`select ctid from (${lockInLane(t, claim, atMost)}) due limit ${claim.limit}`
    : sql`select ctid from (${lockInLanes(t, claim, atMost)}) due limit ${hidden(claim.limit)}`;
}

/** Most claims have a single lane, which needs no merge and a fraction of the planning work. */
function lockInLane(t: Tables, claim: Claim, atMost: Raw): Statement {
  const { queue, name, version, priority, hasConcurrencyLimit, first } = claim.lanes[0]!;
  const { nextRunAt, createdAt } = claim.from ?? first ?? beginning;

  return sql`
    select j.ctid from ${t.job} j
    where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
      and (j.next_run_at, j.created_at) >= (${nextRunAt}, ${createdAt}) and ${isDue(claim.now, claim)}
      and ${queueMayStart(t, queue, hasConcurrencyLimit)}
    order by j.next_run_at, j.created_at
    limit ${atMost}
    for update of j skip locked
  `;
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
 */
function lockInLanes(t: Tables, claim: Claim, atMost: Raw): Statement {
  const dueInLane = (condition = sql``) => sql`
    select j.ctid, j.next_run_at, j.created_at from ${t.job} j
    where j.queue = lane.queue and j.name = lane.name and j.version = lane.version and j.priority = levels.priority
      and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
      and ${isDue(hidden(claim.now), claim)} ${condition}
    order by j.next_run_at, j.created_at
    limit ${atMost}
  `;

  return sql`
    select locked.ctid
    from json_to_recordset(${JSON.stringify(levelsOf(claim))}::json) as levels(priority integer, depth bigint, lanes json)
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
        cross join lateral (select * from (${dueInLane()}) due limit ${claim.limit} - lane.rank + 1) more
        where lane.rank < ${hidden(claim.limit)}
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
    limit ${atMost}
  `;
}

const beginning: LanePosition = { nextRunAt: 0, createdAt: 0 };

/**
 * Hides a value from the planner. A custom plan that knows it looks cheaper than the generic plan, so PostgreSQL would
 * plan the prepared statement anew for each claim, which takes longer than running it.
 */
function hidden(value: number): Statement {
  return sql`(select ${value}::bigint)`;
}

function isDue(now: Micros | Statement, { maxSuspicion, unkeyedSince }: Claim): Statement {
  return sql`j.state = 'queued' and j.next_run_at <= ${now} ${andSuspicionAtMost(maxSuspicion)}${andUnkeyed(unkeyedSince)}`;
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
