import {
  andSuspicionAtMost,
  andUnkeyed,
  executorMayStart,
  queueMayStart,
  type Lane,
  type LanePosition,
} from '../../claims/conditions.ts';
import type { Claim, JobKeyRow } from '../../dialect.ts';
import { rowKey } from '../../job-row.ts';
import { list, sql, type Row, type Run, type Statement } from '../../statement.ts';
import { joined } from '../../syntax.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey, isOneOfJobs, jobKeysOf } from '../by-key.ts';
import { mayStart, startedColumns, startJobs } from './start-jobs.ts';

/** Starts due jobs of the given lanes, skipping locked ones. Call it in a transaction. */
export async function claimJobs(run: Run, t: Tables, claim: Claim): Promise<Row[]> {
  const jobs = await (claim.lanes.length === 1 ? lockInLane : lockInLanes)(run, t, claim);

  return startJobs(run, t, jobs, claim);
}

function lockInLane(run: Run, t: Tables, claim: Claim): Promise<Row[]> {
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
async function lockInLanes(run: Run, t: Tables, claim: Claim): Promise<Row[]> {
  const { lanes, limit } = claim;
  const tried = new Set<string>();
  const jobs: Row[] = [];
  // Otherwise an executor that has lost its lease would try to lock every due job.
  const isActive = sql`and ${executorMayStart(t, claim.executorId)}`;

  for (let depth = 2 * limit; ; depth *= 4) {
    const heads = lanes.map(lane => {
      const due = dueInLane(t, lane, lane.first, claim, isActive);
      return sql`(select j.scope_hash, j.id, j.priority, j.next_run_at, j.created_at ${due} limit ${depth})`;
    });
    const found = await run(
      sql`${joined(heads, ' union all ')} order by priority desc, next_run_at, created_at limit ${depth}`,
    );
    const candidates = (found as JobKeyRow[]).filter(job => tried.size < tried.add(rowKey(job)).size);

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
