import { v4 as uuidV4 } from 'uuid';
import type { Tables } from '../../tables.ts';
import type { Claim, Lane, LanePosition } from '../../dialect.ts';
import { prepared, Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../has-state.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/may-start.ts';
import { andSuspicionAtMost } from '../../claims/suspicion-at-most.ts';
import { startedJobs } from './started-jobs.ts';

/**
 * The literal LIMITs of the prepared claim statements. A literal LIMIT gives the planner a row estimate, and a bound
 * LIMIT outside it sets the batch size: with only a bound one, the generic plan expects a tenth of all due jobs.
 * Surplus rows aren't locked, because rows are locked as they are fetched. Small claims have their own statement,
 * because the plan for a large one would sort all of a small table.
 */
const plannedFor = [100, 500];

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). Rows are locked per lane with
 * SKIP LOCKED, so concurrent claims neither collide nor wait.
 */
export function claimJobs(t: Tables, claim: Claim): Statement {
  const planned = plannedFor.find(most => claim.limit <= most);
  const { executorId, now } = claim;
  const update = sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${claimToken()}, executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1
    where j.ctid = any(array(select ctid from due))
      and ${hasState('j.state', 'queued')} and ${isStartable('j')}
      and ${executorMayStart(t, executorId)}
  `;
  const statement = sql`
    with due as (${dueJobs(t, claim, new Raw(String(planned ?? Number(claim.limit))))}),
    ${startedJobs(t, update)}
  `;

  return planned === undefined ? statement : prepared(statement);
}

/**
 * A fencing token in UUIDv4 format for each job `j` of a claim: 24 random characters shared by the claim, then 12
 * derived from the row's `ctid`. Takes a third of the time of `gen_random_uuid` per row.
 */
function claimToken(): Statement {
  return sql`${uuidV4().slice(0, 24)} || right('00000000000' || translate(j.ctid::text, ',()', 'f'), 12)`;
}

function dueJobs(t: Tables, claim: Claim, atMost: Raw): Statement {
  const { lanes, from, limit } = claim;
  const dueInLane = (lane: LaneInSql, position: LanePosition) => sql`
    select due.* from (${lockedInLane(t, lane, position, atMost, claim)}) due limit ${limit}
  `;

  // Most claims have a single lane, and this form halves the planning work.
  return lanes.length === 1
    ? dueInLane(lanes[0]!, from ?? beginning)
    : sql`
        select due.*
        from json_to_recordset(${JSON.stringify(lanes)}::json)
          as lanes(queue varchar, name varchar, version varchar, priority integer, "hasConcurrencyLimit" boolean)
        cross join lateral (${dueInLane(listed, beginning)}) due
        order by lanes.priority desc, due.next_run_at, due.created_at
        limit ${limit}
      `;
}

const beginning: LanePosition = { nextRunAt: 0, createdAt: 0 };

type LaneInSql = { readonly [Column in keyof Lane]: Lane[Column] | Raw };

/** The columns of the current row of `lanes`, in a claim of several lanes. */
const listed: LaneInSql = {
  queue: new Raw('lanes.queue'),
  name: new Raw('lanes.name'),
  version: new Raw('lanes.version'),
  priority: new Raw('lanes.priority'),
  hasConcurrencyLimit: new Raw('lanes."hasConcurrencyLimit"'),
};

/**
 * Locks a lane's due jobs, starting at the cursor `from`. The cursor (a due and a creation time) skips the index
 * entries of claimed jobs, which remain until no snapshot can see them.
 */
function lockedInLane(
  t: Tables,
  lane: LaneInSql,
  from: LanePosition,
  atMost: Raw,
  { now, maxSuspicion }: Claim,
): Statement {
  const { queue, name, version, priority, hasConcurrencyLimit } = lane;

  return sql`
    select j.ctid, j.next_run_at, j.created_at
    from ${t.job} j
    where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
      and j.state = 'queued' and j.next_run_at <= ${now} ${andSuspicionAtMost(maxSuspicion)}
      and (j.next_run_at, j.created_at) >= (${from.nextRunAt}, ${from.createdAt})
      and ${queueMayStart(t, queue, hasConcurrencyLimit)}
    order by j.next_run_at, j.created_at
    limit ${atMost}
    for update of j skip locked
  `;
}
