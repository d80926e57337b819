import { recordStarts } from '../attempts.ts';
import {
  andSuspicionAtMost,
  andUnkeyed,
  executorMayStart,
  isStartable,
  queueMayStart,
  type LaneKeyRow,
} from '../claims/conditions.ts';
import type { KeyFragments, KeyStatements } from '../claims/key-statements.ts';
import { jobsInTurns, keepOfStarted, keyRuleOf } from '../claims/keyed.ts';
import { hasState } from '../conditions.ts';
import type { Claim, Lane, LaneKey, QueuedRange, Start } from '../dialect.ts';
import { attemptColumns, type StartedRow } from '../job-row.ts';
import { standardKeyStatements } from '../limit-keys.ts';
import type { Session } from '../session.ts';
import { prepared, Raw, sql, values, type Statement } from '../statement.ts';
import { opaqueLimit } from '../syntax.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';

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

const startedColumns = attemptColumns.and(columnsOf('job', ['limit_key'])).and<{ row_id: number }>('rowid as row_id');

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). The statement takes the write
 * lock before it reads, so no other process can interleave. Each lane is read separately, in index order and up to the
 * limit: sorting all due jobs would make draining a backlog quadratic.
 */
export function claimJobs(t: Tables, claim: Claim): Statement<StartedRow> {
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
function startDueJobs(
  t: Tables,
  { executorId, now }: Pick<Claim, 'executorId' | 'now'>,
  due: Statement,
  also = sql``,
): Statement<StartedRow> {
  return sql`
    update ${t.job}
    set state = 'running', attempt_token = ${newToken}, executor_id = ${executorId}, attempt_count = attempt_count + 1,
        started_at = ${now}, progress = 0, progress_message = null, revision = revision + 1${also}
    where rowid in (${due})
      and ${isStartable()}
      and ${executorMayStart(t, executorId)}
    returning ${startedColumns}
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

/**
 * Starts jobs and writes their attempts in one transaction.
 *
 * @param starts updates that return each job's rowid as `row_id`
 */
export function startWithAttempts(
  { atomically, tables }: Session,
  ...starts: Array<Statement<StartedRow>>
): Promise<StartedRow[]> {
  return atomically(async run => {
    let started: StartedRow[] = [];
    for (const start of starts) {
      started = started.concat(await run(start));
    }
    if (started.length > 0) {
      const rowids = JSON.stringify(started.map(row => row.row_id));
      const jobs = sql`json_each(${rowids}) as x cross join ${tables.job} j where j.rowid = x.value`;
      await run(prepared(recordStarts(tables, jobs)));
    }

    return started;
  });
}

/** Starts one job by key. The update itself checks state, due time, attempts, queue and limit key, so only one caller wins. */
export function startJob(t: Tables, start: Start): Statement<StartedRow> {
  const { scopeHash, id, executorId, token, now, lockedQueue } = start;
  const { mayStart, keep } = keyRuleOf(t, keyFragments, start);

  return sql`
    update ${t.job}
    set state = 'running', attempt_token = ${token}, executor_id = ${executorId}, attempt_count = attempt_count + 1,
        started_at = ${now}, progress = 0, progress_message = null, revision = revision + 1,
        keep = ${keep}
    where scope_hash = ${scopeHash} and id = ${id} and ${hasState('state', 'queued')}
      and next_run_at <= ${now} and ${isStartable()}
      and ${queueMayStart(t, new Raw('queue'), sql`q.name = ${lockedQueue ?? ''}`)}
      and ${mayStart} and ${executorMayStart(t, executorId)}
    returning ${startedColumns}
  `;
}

const queueColumns = columnsOf('queue', ['name', 'paused', 'max_running']);

/**
 * Takes the database's write lock with a no-op update, so that no other executor starts jobs between this transaction's
 * count of the queues' running jobs and its claim.
 */
export function lockQueues(t: Tables, names: readonly string[]) {
  return sql`
    with limited(name) as (${values(names.map(name => [name]))})
    update ${t.queue} set updated_at = updated_at
    where name in (select name from limited)
    returning ${queueColumns}
  `;
}

const keyFragments: KeyFragments = {
  rowId: new Raw('rowid'),
  least: new Raw('min'),
  jsonArray: new Raw('json_array'),
  keyLock: new Raw(''),

  // Unlike that of `jsonRows`, the text doesn't depend on the values, so it is prepared once.
  rows: (rows, types) => {
    const names = Object.keys(types) as Array<keyof typeof types>;
    const elements = JSON.stringify(rows.map(row => names.map(name => row[name])));
    const columns = names.map((name, index) => `json_extract(element, '$[${index}]') as ${name}`);

    return sql`(
      with elements(element) as materialized (select value from json_each(${elements}))
      select ${new Raw(columns.join(', '))} from elements
    )`;
  },

  joinJobs: (t, { where, orderBy, limit }) => sql`cross join ${t.job} j on j.rowid in (
    select j.rowid from ${t.job} j where ${where} order by ${orderBy} limit ${opaqueLimit(limit)}
  )`,
};

export const sqliteKeys: KeyStatements = {
  ...standardKeyStatements(keyFragments),

  // An update that matches no row takes the database's write lock, so keys need no rows of their own.
  lockKeys: async (run, t, keys) => {
    await run(prepared(sql`update ${t.job} set revision = revision where rowid = 0`));
    return keys;
  },

  claimJobs: (session, claim) => {
    const { tables } = session;
    const update = startDueJobs(tables, claim, sql`select row_id from due`, sql`, keep = ${keepOfStarted}`);

    return startWithAttempts(
      session,
      prepared(sql<StartedRow>`with ${jobsInTurns(tables, keyFragments, claim, sql`true`)} ${update}`),
    );
  },
};

/**
 * The lanes (distinct combinations of queue, name, version and priority) that follow `after` in the index
 * `durable_job_claim`. A skip scan: a few index lookups per lane, regardless of the number of queued jobs. A lane is
 * encoded as a JSON array, because a scalar subquery has one column. The row comparison `(queue, name, version) > …` is
 * avoided because SQLite would step through all jobs of the previous lane.
 */
export function nextLanes(t: Tables, after: LaneKey, limit: number) {
  const { queue, name, version, priority } = after;
  const firstLane = (where: Statement) => sql`(
    select json_array(j.queue, j.name, j.version, j.priority)
    from ${t.job} j
    where ${where} and j.state = 'queued'
    order by j.queue, j.name, j.version, j.priority desc
    limit 1
  )`;

  return sql<LaneKeyRow>`
    with recursive lanes(lane, ordinal) as (
      select json_array(${queue}, ${name}, ${version}, ${priority}), 0
      union all
      select coalesce(
        ${firstLane(sql`j.queue = ${its.queue} and j.name = ${its.name} and j.version = ${its.version} and j.priority < ${its.priority}`)},
        ${firstLane(sql`j.queue = ${its.queue} and j.name = ${its.name} and j.version > ${its.version}`)},
        ${firstLane(sql`j.queue = ${its.queue} and j.name > ${its.name}`)},
        ${firstLane(sql`j.queue > ${its.queue}`)}
      ), ordinal + 1
      from lanes
      where lane is not null and ordinal < ${limit}
    )
    select ${its.queue} as queue, ${its.name} as name, ${its.version} as version, ${its.priority} as priority
    from lanes
    where lane is not null and ordinal > 0
  `;
}

/** The fields of the JSON array `lane`. */
const its = {
  queue: new Raw(`json_extract(lane, '$[0]')`),
  name: new Raw(`json_extract(lane, '$[1]')`),
  version: new Raw(`json_extract(lane, '$[2]')`),
  priority: new Raw(`json_extract(lane, '$[3]')`),
};

/**
 * Joins the first queued job `j` of the first range that has one. SQLite has no lateral join, so subqueries find its
 * rowid. `coalesce` leaves the later ranges unread.
 */
export function joinFirstQueued(t: Tables, ranges: readonly QueuedRange[]): Statement {
  const firsts = ranges.map(
    ({ when, where }) => sql`case when ${when} then (
      select j.rowid
      from ${t.job} j
      where ${where} and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end`,
  );

  return sql`cross join ${t.job} j on j.rowid = coalesce(${firsts.reduce((all, first) => sql`${all}, ${first}`)}, null)`;
}
