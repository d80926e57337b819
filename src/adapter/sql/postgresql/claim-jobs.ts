import type { Tables } from '../tables.ts';
import type { Claim, Lane, LanePlace } from '../dialect.ts';
import { prepared, Raw, sql, type Statement } from '../statement.ts';
import { claimToken } from './claim-token.ts';
import { hasState } from '../has-state.ts';
import { isStartable } from '../shared/is-startable.ts';
import { andSuspicionAtMost } from '../shared/suspicion-at-most.ts';
import { startedJobs } from './started-jobs.ts';

/**
 * The text says at most so many, and a value how many of them: a plan for any number is one for a tenth of all that is due. What is
 * above isn't locked, as rows are locked one by one, when they are asked for. Planned for many, a claim of few jobs would sort all of a
 * small table, so they have a text of their own.
 */
const plannedFor = [100, 500];

/**
 * Claim: starts what is due in the given lanes, locked inside the lanes so that no two claimers meet and none waits. A queue that was paused or capped since the look gives nothing.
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
      and exists (select 1 from ${t.executor} e where e.id = ${executorId} and e.state = 'active')
  `;
  const statement = sql`
    with due as (${dueJobs(t, claim, new Raw(String(planned ?? Number(claim.limit))))}),
    ${startedJobs(t, update)}
  `;

  return planned === undefined ? statement : prepared(statement);
}

function dueJobs(t: Tables, claim: Claim, atMost: Raw): Statement {
  const { lanes, from, limit } = claim;
  const dueInLane = (lane: LaneInSql, place: LanePlace) => sql`
    select due.* from (${lockedInLane(t, lane, place, atMost, claim)}) due limit ${limit}
  `;

  // Most claims are of one lane, and half as much to plan.
  return lanes.length === 1
    ? dueInLane(lanes[0]!, from ?? beginning)
    : sql`
        select due.*
        from json_to_recordset(${JSON.stringify(lanes)}::json)
          as lanes(queue varchar, name varchar, version varchar, priority integer, "isCapped" boolean)
        cross join lateral (${dueInLane(listed, beginning)}) due
        order by lanes.priority desc, due.next_run_at, due.created_at
        limit ${limit}
      `;
}

const beginning: LanePlace = { nextRunAt: 0, createdAt: 0 };

type LaneInSql = { readonly [Column in keyof Lane]: Lane[Column] | Raw };

/** A lane of a list of them. */
const listed: LaneInSql = {
  queue: new Raw('lanes.queue'),
  name: new Raw('lanes.name'),
  version: new Raw('lanes.version'),
  priority: new Raw('lanes.priority'),
  isCapped: new Raw('lanes."isCapped"'),
};

/** From a place on, as the index keeps what was claimed before it until nobody can see that any more. */
function lockedInLane(
  t: Tables,
  lane: LaneInSql,
  from: LanePlace,
  atMost: Raw,
  { now, maxSuspicion }: Claim,
): Statement {
  const { queue, name, version, priority, isCapped } = lane;

  return sql`
    select j.ctid, j.next_run_at, j.created_at
    from ${t.job} j
    where j.queue = ${queue} and j.name = ${name} and j.version = ${version} and j.priority = ${priority}
      and j.state = 'queued' and j.next_run_at <= ${now} ${andSuspicionAtMost(maxSuspicion)}
      and (j.next_run_at, j.created_at) >= (${from.nextRunAt}, ${from.createdAt})
      and not exists (
        select 1 from ${t.queue} q where q.name = ${queue} and (q.paused or (q.max_running is not null and not ${isCapped}))
      )
    order by j.next_run_at, j.created_at
    limit ${atMost}
    for update of j skip locked
  `;
}
