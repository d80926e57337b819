import { attemptColumns } from '../../job-row.ts';
import type { Tables } from '../../tables.ts';
import type { Claim, Lane } from '../../dialect.ts';
import { opaqueLimit } from '../../syntax.ts';
import { prepared, Raw, sql, type Statement } from '../../statement.ts';
import {
  andSuspicionAtMost,
  andUnkeyed,
  executorMayStart,
  isStartable,
  queueMayStart,
} from '../../claims/conditions.ts';

/** A random UUIDv4, evaluated per row. */
const newToken = new Raw(
  `printf('%08x-%04x-4%03x-%04x-%012x', ${[
    'random() & 0xffffffff',
    'random() & 0xffff',
    'random() & 0xfff',
    'random() & 0x3fff | 0x8000',
    'random() & 0xffffffffffff',
  ].join(', ')})`,
);

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). The statement takes the write
 * lock before it reads, so no other process can interleave. Each lane is read separately, in index order and up to the
 * limit: sorting all due jobs would make draining a backlog quadratic.
 */
export function claimJobs(t: Tables, claim: Claim): Statement {
  const { lanes } = claim;
  const limit = opaqueLimit(claim.limit);
  const due = lanes.length === 1 ? sql`${dueInLane(t, lanes[0]!, claim)} limit ${limit}` : dueInLanes(t, claim);

  return prepared(startDueJobs(t, claim, due));
}

/**
 * The update that starts jobs and returns them.
 *
 * @param due a query for their `rowid`
 * @param also further assignments, each beginning with a comma
 */
export function startDueJobs(
  t: Tables,
  { executorId, now }: Pick<Claim, 'executorId' | 'now'>,
  due: Statement,
  also = sql``,
): Statement {
  return sql`
    update ${t.job}
    set state = 'running', attempt_token = ${newToken}, executor_id = ${executorId}, attempt_count = attempt_count + 1,
        started_at = ${now}, progress = 0, progress_message = null, revision = revision + 1${also}
    where rowid in (${due})
      and ${isStartable()}
      and ${executorMayStart(t, executorId)}
    returning ${attemptColumns}, limit_key, rowid as row_id
  `;
}

/** The first `limit` jobs of several lanes. Only the `limit` lanes whose first jobs come first can have any of them. */
function dueInLanes(t: Tables, claim: Claim): Statement {
  const limit = opaqueLimit(claim.limit);
  const rows = claim.lanes.map(lane => [lane.queue, lane.name, lane.version, lane.priority, lane.hasConcurrencyLimit]);

  return sql`
    select due.rowid
    from (
      select lane.value
      from json_each(${JSON.stringify(rows)}) lane
      cross join ${t.job} head on head.rowid = (${dueInLane(t, listed, claim)} limit 1)
      order by head.priority desc, head.next_run_at, head.created_at
      limit ${limit}
    ) lane
    cross join ${t.job} due on due.rowid in (${dueInLane(t, listed, claim)} limit ${limit})
    order by due.priority desc, due.next_run_at, due.created_at
    limit ${limit}
  `;
}

type LaneInSql = { readonly [Column in Exclude<keyof Lane, 'first'>]: Lane[Column] | Raw };

/** The fields of the JSON array `lane.value`, in a claim of several lanes. */
const listed: LaneInSql = {
  queue: new Raw(`json_extract(lane.value, '$[0]')`),
  name: new Raw(`json_extract(lane.value, '$[1]')`),
  version: new Raw(`json_extract(lane.value, '$[2]')`),
  priority: new Raw(`json_extract(lane.value, '$[3]')`),
  hasConcurrencyLimit: new Raw(`json_extract(lane.value, '$[4]')`),
};

/**
 * A `case` tests the queue once. As a plain condition, it would be tested for each job of a paused queue. A unary `+`
 * hides a value from the planner: after `ANALYZE`, SQLite would otherwise recompile the statement for each execution.
 */
function dueInLane(
  t: Tables,
  { queue, name, version, priority, hasConcurrencyLimit }: LaneInSql,
  { now, maxSuspicion, unkeyedSince }: Claim,
): Statement {
  return sql`
    select j.rowid
    from ${t.job} j
    where j.queue = case when ${queueMayStart(t, queue, hasConcurrencyLimit)} then ${queue} end
      and j.name = +${name} and j.version = +${version} and j.priority = +${priority}
      and j.state = 'queued' and j.next_run_at <= +${now} ${andSuspicionAtMost(maxSuspicion)}${andUnkeyed(unkeyedSince)}
    order by j.next_run_at, j.created_at
  `;
}
