import type { Micros } from '../../../core/basics/time.ts';
import type { StepKind, StepState, StoredStep } from '../../../core/job/steps/step.ts';
import type { RowKey } from '../job-row.ts';
import { sql, type Row, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The primary key of a step. */
export interface StepKey {
  readonly scopeHash: string;
  readonly jobId: string;
  readonly jobCreatedAt: Micros;
  readonly name: string;
}

export const stepKeyColumns = ['scope_hash', 'job_id', 'job_created_at', 'name'];

/** The condition that the step `s` has this key. */
export function hasStepKey({ scopeHash, jobId, jobCreatedAt, name }: StepKey): Statement {
  return sql`s.scope_hash = ${scopeHash} and s.job_id = ${jobId} and s.job_created_at = ${jobCreatedAt} and s.name = ${name}`;
}

/** The condition that the step `s` belongs to this job, and not to a deleted one with the same key. */
export function isStepOf(t: Tables, [scopeHash, id]: RowKey, createdAt?: Micros): Statement {
  const stored = sql`(select created_at from ${t.job} where scope_hash = ${scopeHash} and id = ${id})`;

  return sql`s.scope_hash = ${scopeHash} and s.job_id = ${id} and s.job_created_at = ${createdAt ?? stored}`;
}

export function toStoredStep(row: Row): StoredStep {
  return {
    name: row.name as string,
    kind: row.kind as StepKind,
    state: row.state as StepState,
    value: row.value as string | null,
    deadline: row.deadline === null ? null : Number(row.deadline),
    total: Number(row.total),
    batchId: row.batch_id as string | null,
    createdAt: Number(row.created_at),
    updatedAt: Number(row.updated_at),
  };
}
