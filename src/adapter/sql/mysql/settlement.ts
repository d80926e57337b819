import type { Micros } from '../../../core/basics/clock.ts';
import { hasNoOtherRows, recordAttempts } from '../attempts.ts';
import { asIsParent, isParent } from '../dependencies.ts';
import type { SettledTokens, Successes } from '../dialect.ts';
import { jobKeysOf } from '../job-row.ts';
import { sql, values, type Run, type Selected, type Statement, type Value } from '../statement.ts';
import { columnsOf, type Numeric, type TableRow } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, isOneOfJobs, jsonRecords, slicesBySize } from './fragments.ts';
import { keyOfRowId } from './claim.ts';
import { deleteByKey } from './mysql-syntax.ts';

const lockedColumns = columnsOf('job', [
  'scope_hash', 'id', 'attempt_count', 'attempt_token', 'executor_id', 'progress', 'progress_message',
], 'j')
  .and<{ started_at: Numeric }>('coalesce(j.started_at, j.next_run_at) as started_at')
  .and(columnsOf('job', ['dedupe_hash'], 'j')); // prettier-ignore

type LockedRow = Selected<typeof lockedColumns> & Selected<typeof asIsParent>;

type SucceededRow = LockedRow & TableRow<'job', 'result_ref' | 'result'> & TableRow<'attempt', 'log'>;

/**
 * Fast path that settles successful attempts: marks their jobs as succeeded, or deletes those with `keep: 'nothing'`.
 * Jobs that are locked, have a cancel request or are no longer owned are left to the general path. Call it in a
 * transaction.
 *
 * A child may commit between the snapshot that `is_parent` reads and the job's lock. It then raises the job's revision,
 * so every job that has changed since its start counts as a parent.
 */
export async function settleSuccesses(run: Run, t: Tables, attempts: Successes, now: Micros): Promise<SettledTokens> {
  const { keep, tokens } = attempts;
  const locked = await run(sql`
    select ${lockedColumns},
      not ${hasNoOtherRows('j')} or ${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} ${asIsParent}
    from ${t.job} j ${byPrimaryKey}
    where ${isOneOfJobs(attempts.rowIds.map(keyOfRowId))} and j.state = 'running' and j.cancel_requested_at is null
      ${keep === 'everything' ? sql`` : sql`and ${hasNoOtherRows('j')}`}
    for update skip locked
  `);
  const positions = new Map(tokens.map((token, index) => [token, index]));
  const jobs = locked
    .filter(job => positions.has(job.attempt_token!))
    .map(job => withResult(job, attempts, positions.get(job.attempt_token!)!));

  for (const slice of slicesBySize(jobs)) {
    await run(
      keep === 'nothing' ? deleteByKey(t.job, isOneOfJobs(jobKeysOf(slice))) : succeed(t, slice, attempts, now),
    );
    if (keep === 'everything') {
      await run(recordAttempts(t, values(slice.map(job => attemptOf(job, now))), ['log']));
    }
  }

  return {
    tokens: jobs.map(job => job.attempt_token!),
    parents: jobs.filter(job => job.is_parent).map(job => job.attempt_token!),
    dedupeHashes: jobs.flatMap(job => job.dedupe_hash ?? []),
  };
}

function withResult(job: LockedRow, { results, json, tokens }: Successes, position: number): SucceededRow {
  const given = results?.[position];

  return {
    ...job,
    progress: Math.max(Number(job.progress), given?.new_progress ?? 0),
    progress_message: given?.new_message ?? job.progress_message,
    log: given?.new_log ?? null,
    result_ref: given?.new_result_ref ?? null,
    result: json?.get(tokens[position]!) ?? null,
  };
}

function succeed(t: Tables, jobs: readonly SucceededRow[], { keep, results, json }: Successes, now: Micros): Statement {
  const assignments = sql`
    j.state = 'succeeded', j.attempt_token = null, ${keep === 'job' ? sql`` : sql`j.executor_id = null,`}
    j.failure_reason = null, j.finished_at = ${now}, j.unique_hash = null, j.revision = j.revision + 1
  `;

  return results === null && json === null
    ? sql`update ${t.job} j ${byPrimaryKey} set ${assignments} where ${isOneOfJobs(jobKeysOf(jobs))}`
    : sql`
        update ${jsonRecords(jobs, ['scope_hash', 'id', 'progress', 'progress_message', 'result_ref', 'result'])} as o
        straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = o.scope_hash and j.id = o.id
        set ${assignments}, j.progress = o.progress, j.progress_message = o.progress_message,
          j.result_ref = o.result_ref, j.result = o.result
      `;
}

/** The values for `recordAttempts`. */
function attemptOf(job: SucceededRow, now: Micros): Value[] {
  const identity = [job.scope_hash, job.id, job.attempt_count, job.attempt_token, job.executor_id];
  const outcome = ['succeeded', job.progress, job.progress_message, null, null, job.result_ref];

  return [...identity, ...outcome, job.started_at, now, job.log ?? null];
}
