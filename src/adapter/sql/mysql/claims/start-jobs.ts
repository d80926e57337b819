import { v4 as uuidV4 } from 'uuid';
import { recordStarts } from '../../attempts.ts';
import { executorMayStart, isStartable, queueMayStart } from '../../claims/conditions.ts';
import type { Claim, Start } from '../../dialect.ts';
import { attemptColumns, type RowKey } from '../../job-row.ts';
import { list, Raw, sql, type Row, type Run, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';
import { byPrimaryKey, isOneOfJobs, jobKeysOf } from '../by-key.ts';
import { readRooms } from '../keys/read-keys.ts';

/** The select list for the jobs that are given to `startJobs`. InnoDB has no row id but the primary key. */
export const startedColumns = sql`scope_hash, ${attemptColumns}, limit_key, concat(scope_hash, id) as row_id`;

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
export async function startJobs(run: Run, t: Tables, jobs: readonly Row[], starter: Starter): Promise<Row[]> {
  if (jobs.length === 0) {
    return [];
  }

  const { executorId, now, token, ratedKeys = [] } = starter;
  const prefix = uuidV4().slice(0, 24);
  const position = sql`field(concat(scope_hash, id), ${list(jobs.map(job => job.row_id as string))})`;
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
    keep: ratedKeys.includes(job.limit_key as string) ? null : job.keep,
    attempt_count: Number(job.attempt_count) + 1,
    attempt_token: token ?? prefix + String(index + 1).padStart(12, '0'),
  }));
}

/** The conditions for starting the job `j`, apart from those on its queue and its limit key. */
export function mayStart(t: Tables, { executorId, now }: Starter): Statement {
  return sql`j.state = 'queued' and j.next_run_at <= ${now} and ${isStartable('j')} and ${executorMayStart(t, executorId)}`;
}

/** Starts one job by key. Call it in a transaction, which must hold the lock of `start.lockedKey`. */
export async function startJob(run: Run, t: Tables, start: Start): Promise<Row[]> {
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
