import type { Micros } from '../../../core/basics/time.ts';
import type { AttemptRef } from '../../../core/contracts/attempt.ts';
import type { Checkpoint, StepState } from '../../../core/job/steps/step.ts';
import { hashedKey } from '../job-row.ts';
import { prepared, sql, type Raw, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

export interface CheckpointWrite {
  readonly attempt: AttemptRef;
  readonly step: Checkpoint;
  /** The state that a stored step must have. */
  readonly from: StepState;
  /** Whether the handler's writes commit with it. */
  readonly isInTransaction: boolean;
  readonly now: Micros;
}

/**
 * See `StepStatements.writeCheckpoint`.
 *
 * Without `rowLock`, the job could be recovered between this statement and its commit, and the next attempt would run
 * the step again. Only a checkpoint without other writes may find itself already stored: it is repeated when the
 * answer to its commit is lost.
 */
export function writeCheckpoint(t: Tables, write: CheckpointWrite, rowLock: Raw): Statement {
  const { attempt, step, from, isInTransaction, now } = write;
  const [scopeHash, id] = hashedKey(attempt);
  const isRepeated = sql`
    s.kind = excluded.kind and s.state = excluded.state and coalesce(s.value, '') = coalesce(excluded.value, '')
  `;

  return prepared(sql`
    insert into ${t.step} as s (
      scope_hash, job_id, job_created_at, name, kind, state, value, deadline, total, batch_id, created_at, updated_at
    )
    select j.scope_hash, j.id, j.created_at, ${step.name}, ${step.kind}, ${step.state}, ${step.value},
           cast(${step.deadline} as bigint), cast(${step.total} as integer), ${step.batchId},
           cast(${now} as bigint), cast(${now} as bigint)
    from ${t.job} j
    where j.scope_hash = ${scopeHash} and j.id = ${id} and j.attempt_token = ${attempt.token}
      ${isInTransaction ? sql`and j.cancel_requested_at is null` : sql``}
    ${locksJob(write) ? rowLock : sql``}
    on conflict (scope_hash, job_id, job_created_at, name) do update
    set state = excluded.state, value = excluded.value, deadline = excluded.deadline, total = excluded.total,
        batch_id = excluded.batch_id, updated_at = excluded.updated_at
    where s.state = ${from} ${isInTransaction ? sql`` : sql`or (${isRepeated})`}
    returning (
      select cancel_requested_at from ${t.job} where scope_hash = ${scopeHash} and id = ${id}
    ) as cancel_requested_at
  `);
}

/**
 * Opening a wait for a signal blocks on a sender's uncommitted row, and would deadlock if it held the job and that
 * sender went on to change it. It needs no lock, because it records no outcome.
 */
export function locksJob({ step, isInTransaction }: CheckpointWrite): boolean {
  return isInTransaction || step.kind !== 'signal' || step.state !== 'open';
}
