import type { Micros } from '../../../core/basics/time.ts';
import { list, sql, type Row, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { ofOwner } from './batch-owners.ts';
import { pendingMember } from './batch-members.ts';

export interface ProbedBatch extends Row {
  readonly batch_id: string;
  readonly total: number;
  readonly job_id: string;
  /** The owner's scope; null if it doesn't wait for the batch, which then isn't probed. */
  readonly scope: string | null;
  /** The member at which the last probe stopped. */
  readonly position: string | null;
  readonly pending: string | null;
}

/**
 * These batches, to be probed if their owner is suspended or about to be. An owner that is due needs no wake-up, because
 * it probes the batch itself after it has set its next due time.
 */
export function batchesWithIds(t: Tables, batchIds: readonly string[], now: Micros): Statement {
  return openBatches(t, sql`s.batch_id in (${list(batchIds)})`, batchIds.length, sql`o.next_run_at > ${now}`);
}

/**
 * A page of all open batches. It leaves out owners with another due time than the wait's deadline, or every
 * sweep would cut short the backoff of an owner that fails before it gets to its wait.
 */
export function batchesAfter(t: Tables, after: string, limit: number, now: Micros): Statement {
  return openBatches(t, sql`s.batch_id > ${after}`, limit, sql`o.next_run_at > ${now} and o.next_run_at = s.deadline`);
}

export function isOpenBatch(batchId: string): Statement {
  return sql`state = 'open' and batch_id = ${batchId}`;
}

/** See `StepStatements.probe`. */
export function withPendingMembers(t: Tables, batches: Statement): Statement {
  const batch = { scopeHash: sql`b.scope_hash`, id: sql`b.batch_id` };
  // SQLite seeks by the second value of a row only if that is an expression, and not a column.
  const position = sql`b.position || ''`;

  return sql`
    select b.batch_id, b.total, b.job_id, b.scope, b.position,
           case when b.scope is null then null
                when b.position is null then (${pendingMember(t, batch)})
                else (${pendingMember(t, batch, position)}) end as pending
    from (${batches}) b
    order by b.batch_id
  `;
}

/** Selects `scope_hash`, and the columns of a `ProbedBatch` but `pending`. */
function openBatches(t: Tables, isAsked: Statement, limit: number, isSuspended: Statement): Statement {
  const isWaiting = sql`s.deadline is not null and o.state in ('queued', 'running') and ${isSuspended}`;

  return sql`
    select s.scope_hash, s.job_id, s.batch_id, s.total, s.value as position,
           ${ofOwner(t, sql`case when ${isWaiting} then o.scope end`)} as scope
    from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
    where s.state = 'open' and s.batch_id is not null and ${isAsked}
    order by s.batch_id
    limit ${t.syntax.limit(limit)}
  `;
}
