import type { Micros } from '../../../core/basics/time.ts';
import type { Row } from '../session.ts';
import { list, sql, type Statement } from '../statement.ts';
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
 * Probes those of these batches whose owner is suspended or about to be. An owner that is due needs no wake-up, because
 * it probes the batch itself after it has set its next due time.
 */
export function probeBatches(t: Tables, batchIds: readonly string[], now: Micros): Statement {
  return probe(t, sql`s.batch_id in (${list(batchIds)})`, batchIds.length, sql`o.next_run_at > ${now}`);
}

/**
 * Probes a page of all open batches. It leaves out owners with another due time than the wait's deadline, or every
 * sweep would cut short the backoff of an owner that fails before it gets to its wait.
 */
export function probeBatchesAfter(t: Tables, after: string, limit: number, now: Micros): Statement {
  return probe(t, sql`s.batch_id > ${after}`, limit, sql`o.next_run_at > ${now} and o.next_run_at = s.deadline`);
}

/** Stores where the next probe begins. It only saves work, so it doesn't wait for a lock. */
export function savePosition(t: Tables, batchId: string, memberId: string, skipLocked: Statement): Statement {
  const isOpen = sql`state = 'open' and batch_id = ${batchId}`;

  return sql`
    update ${t.step} set value = ${memberId}
    where ${isOpen} and exists (select 1 from ${t.step} where ${isOpen} ${skipLocked})
  `;
}

/** Reads a range of the index `durable_job_step_batch`. */
function probe(t: Tables, isAsked: Statement, limit: number, isSuspended: Statement): Statement {
  const batch = { scopeHash: sql`b.scope_hash`, id: sql`b.batch_id` };
  const isWaiting = sql`s.deadline is not null and o.state in ('queued', 'running') and ${isSuspended}`;

  return sql`
    select b.batch_id, b.total, b.job_id, b.scope, b.value as position,
           case when b.scope is null then null
                when b.value is null then (${pendingMember(t, batch)})
                else (${pendingMember(t, batch, sql`b.value`)}) end as pending
    from (
      select s.scope_hash, s.job_id, s.batch_id, s.total, s.value,
             ${ofOwner(t, sql`case when ${isWaiting} then o.scope end`)} as scope
      from ${t.step} s
      where s.state = 'open' and s.batch_id is not null and ${isAsked}
      order by s.batch_id
      limit ${t.syntax.limit(limit)}
    ) b
    order by b.batch_id
  `;
}
