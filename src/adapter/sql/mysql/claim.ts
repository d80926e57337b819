import { v4 as uuidV4 } from 'uuid';
import { recordStarts } from '../attempts.ts';
import {
  andSuspicionAtMost,
  andUnkeyed,
  executorMayStart,
  isStartable,
  laneKeyColumns,
  polledColumns,
  queueMayStart,
  type Lane,
  type LaneKey,
  type LanePosition,
} from '../claims/conditions.ts';
import type { Claim, Poll, PolledRow, Start } from '../dialect.ts';
import { attemptColumns, jobKeysOf, rowKey, type RowKey } from '../job-row.ts';
import { list, Raw, sql, type Run, type Selected, type Statement } from '../statement.ts';
import { joined } from '../syntax.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKey, isOneOfJobs } from './fragments.ts';
import { readRooms } from './read-keys.ts';
import { firstInRange, hasRowId, rowIdOf, withDeepRecursion } from './skip-scan.ts';

/** Starts due jobs of the lanes of each claim, skipping locked ones. Call it in a transaction. */
export async function claimJobs(run: Run, t: Tables, claims: readonly Claim[]): Promise<LockedRow[]> {
  const jobs: LockedRow[] = [];
  for (const claim of claims) {
    jobs.push(...(await (claim.lanes.length === 1 ? lockInLane : lockInLanes)(run, t, claim)));
  }

  return startJobs(run, t, jobs, claims[0]!);
}

function lockInLane(run: Run, t: Tables, claim: Claim): Promise<LockedRow[]> {
  const lane = claim.lanes[0]!;

  return run(sql`
    select ${startedColumns} ${dueInLane(t, lane, claim.from ?? lane.first, claim, sql`and ${mayStart(t, claim)}`)}
    limit ${claim.limit} for update skip locked
  `);
}

/**
 * Merges the lanes in their index, and then locks the first jobs by key: a locking read of each lane would lock many
 * more jobs than the claim starts. It reads deeper if other transactions hold too many of them.
 */
async function lockInLanes(run: Run, t: Tables, claim: Claim): Promise<LockedRow[]> {
  const { lanes, limit } = claim;
  const tried = new Set<string>();
  const jobs: LockedRow[] = [];
  // Otherwise an executor that has lost its lease would try to lock every due job.
  const isActive = sql`and ${executorMayStart(t, claim.executorId)}`;

  for (let depth = 2 * limit; ; depth *= 4) {
    const heads = lanes.map(lane => {
      const due = dueInLane(t, lane, lane.first, claim, isActive);
      return sql`(select ${headColumns} ${due} limit ${depth})`;
    });
    const found = await run(
      sql<
        Selected<typeof headColumns>
      >`${joined(heads, ' union all ')} order by priority desc, next_run_at, created_at limit ${depth}`,
    );
    const candidates = found.filter(job => tried.size < tried.add(rowKey(job)).size);

    while (jobs.length < limit && candidates.length > 0) {
      const keys = jobKeysOf(candidates.splice(0, limit - jobs.length));
      // An operator may have moved a job to another queue since it was read.
      const isInLanes = sql`j.queue in (${list([...new Set(lanes.map(({ queue }) => queue))])})`;
      const lock = sql`
        select ${startedColumns} from ${t.job} j ${byPrimaryKey}
        where ${isOneOfJobs(keys)} and ${isInLanes} and ${mayStart(t, claim)} ${andSuspicionAtMost(claim.maxSuspicion)}
        for update skip locked
      `;
      jobs.push(...(await run(lock)));
    }
    if (jobs.length === limit || found.length < depth) {
      return jobs;
    }
  }
}

const headColumns = columnsOf('job', ['scope_hash', 'id', 'priority', 'next_run_at', 'created_at'], 'j');

/** The rest of a query for a lane's due jobs, in index order. */
function dueInLane(t: Tables, lane: Lane, from: LanePosition | undefined, claim: Claim, also: Statement): Statement {
  const { nextRunAt, createdAt } = from ?? { nextRunAt: 0, createdAt: 0 };

  return sql`
    from ${t.job} j force index (durable_job_claim)
    where j.state = 'queued' and j.queue = ${lane.queue} and j.name = ${lane.name} and j.version = ${lane.version}
      and j.priority = ${lane.priority} and j.next_run_at <= ${claim.now}
      and (j.next_run_at > ${nextRunAt} or (j.next_run_at = ${nextRunAt} and j.created_at >= ${createdAt}))
      and ${queueMayStart(t, lane.queue, lane.hasConcurrencyLimit)}
      ${andSuspicionAtMost(claim.maxSuspicion)}${andUnkeyed(claim.unkeyedSince)} ${also}
    order by j.next_run_at, j.created_at
  `;
}

/** The select list for the jobs that are given to `startJobs`. InnoDB has no row id but the primary key. */
export const startedColumns = columnsOf('job', ['scope_hash'])
  .and(attemptColumns)
  .and(columnsOf('job', ['limit_key']))
  .and<{ row_id: string }>('concat(scope_hash, id) as row_id');

type LockedRow = Selected<typeof startedColumns>;

export function keyOfRowId(rowId: string): RowKey {
  return [rowId.slice(0, 64), rowId.slice(64)];
}

type Starter = Pick<Claim, 'executorId' | 'now'> & {
  readonly token?: string;
  /** The keys with a rate limit. It counts attempt rows, so their jobs must keep them whatever their `keep` is. */
  readonly ratedKeys?: readonly string[];
};

/**
 * Starts jobs that this transaction has locked, and writes their attempts. Each fencing token has 24 random characters
 * that the jobs share, and then the job's position.
 *
 * @returns the jobs as they are now
 */
export async function startJobs(
  run: Run,
  t: Tables,
  jobs: readonly LockedRow[],
  starter: Starter,
): Promise<LockedRow[]> {
  if (jobs.length === 0) {
    return [];
  }

  const { executorId, now, token, ratedKeys = [] } = starter;
  const prefix = uuidV4().slice(0, 24);
  const position = sql`field(concat(scope_hash, id), ${list(jobs.map(job => job.row_id))})`;
  const keep = ratedKeys.length === 0 ? sql`` : sql`, keep = if(limit_key in (${list(ratedKeys)}), null, keep)`;
  const isStarted = isOneOfJobs(jobKeysOf(jobs));
  await run(sql`
    update ${t.job} j ${byPrimaryKey}
    set state = 'running', attempt_token = ${token ?? sql`concat(${prefix}, lpad(${position}, 12, '0'))`},
      executor_id = ${executorId}, attempt_count = attempt_count + 1, started_at = ${now}, finished_at = null,
      progress = 0, progress_message = null, revision = revision + 1 ${keep}
    where ${isStarted}
  `);
  if (ratedKeys.length > 0 || jobs.some(job => job.keep === null || Number(job.attempt_count) > 0)) {
    await run(recordStarts(t, sql`${t.job} j ${byPrimaryKey} where ${isStarted}`));
  }

  return jobs.map((job, index) => ({
    ...job,
    keep: ratedKeys.includes(job.limit_key!) ? null : job.keep,
    attempt_count: Number(job.attempt_count) + 1,
    attempt_token: token ?? prefix + String(index + 1).padStart(12, '0'),
  }));
}

/** The conditions for starting the job `j`, apart from those on its queue and its limit key. */
export function mayStart(t: Tables, { executorId, now }: Starter): Statement {
  return sql`j.state = 'queued' and j.next_run_at <= ${now} and ${isStartable('j')} and ${executorMayStart(t, executorId)}`;
}

/** Starts one job by key. Call it in a transaction, which must hold the lock of `start.lockedKey`. */
export async function startJob(run: Run, t: Tables, start: Start): Promise<LockedRow[]> {
  const jobs = await run(sql`
    select ${startedColumns} from ${t.job} j ${byPrimaryKey}
    where j.scope_hash = ${start.scopeHash} and j.id = ${start.id} and ${mayStart(t, start)}
      and ${queueMayStart(t, new Raw('j.queue'), sql`q.name = ${start.lockedQueue ?? ''}`)}
      and coalesce(j.limit_key, '') = ${start.lockedKey?.key ?? ''}
    for update
  `);
  const { key, limit: defined } = start.lockedKey ?? {};
  if (jobs.length === 0 || !defined) {
    return startJobs(run, t, jobs, start);
  }

  const { room, limit, first } = (await readRooms(run, t, [{ key: key!, limit: defined }], start.now))[0]!;
  const isAllowed = room > 0 && (!limit.ordered || first?.row_id === jobs[0]!.row_id);

  return startJobs(run, t, isAllowed ? jobs : [], { ...start, ratedKeys: limit.rate ? [key!] : [] });
}

export function nextLanes(t: Tables, after: LaneKey, limit: number) {
  return sql`with recursive ${queuedLanes(t, after, limit)} select ${laneKeyColumns} from lanes order by ordinal`;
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
export function pollLanes(t: Tables, poll: Poll) {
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

  return withDeepRecursion(sql<PolledRow>`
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
    select ${polledColumns},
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
