import { dateOf } from '../../../core/basics/time.ts';
import { storedFailureOf } from '../../../core/job/failure-job.ts';
import type { JobDetails } from '../../../core/job/job-details.ts';
import type { Keep } from '../../../core/job/keep.ts';
import { traceContextOf } from '../../../core/job/trace-context.ts';
import { snapshotColumns } from '../job-columns.ts';
import { numberOrNull, toSnapshot, type RowKey } from '../job-row.ts';
import { sql, type Row, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

export function readDetails(t: Tables, [scopeHash, id]: RowKey): Statement {
  return sql`
    select ${snapshotColumns()}, payload, payload_override, result, trace_parent, trace_state, timeout_ms, retry_until, executor_id, keep, failure
    from ${t.job}
    where scope_hash = ${scopeHash} and id = ${id}
  `;
}

export function toDetails(row: Row): JobDetails {
  const retryUntil = numberOrNull(row.retry_until);
  const failure = storedFailureOf(row.failure);

  return Object.freeze({
    ...toSnapshot(row),
    payload: row.payload as string,
    repairedPayload: row.payload_override as string | null,
    ...(row.result !== null && { result: row.result as string }),
    trace: traceContextOf({ traceParent: row.trace_parent, traceState: row.trace_state }),
    timeoutMs: numberOrNull(row.timeout_ms),
    retryUntil: retryUntil === null ? null : dateOf(retryUntil),
    // With `keep: 'job'`, a succeeded job still has its `executor_id`.
    executorId: row.state === 'running' ? (row.executor_id as string) : null,
    ...(row.keep !== null && { keep: row.keep as Keep }),
    ...(failure !== null && { failure }),
  });
}
