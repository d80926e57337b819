import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import type { StepKind, StepState } from '../core/job/steps.ts';
import { CheckedStringType, column } from './column-types.ts';
import { createIndex } from './constraints.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * A step, iteration, sleep, signal or batch of a job. Read-only. Timestamps are microseconds since the Unix epoch, and
 * absent values are null.
 */
class DurableJobStep {
  declare [PrimaryKeyProp]?: ['scopeHash', 'jobId', 'jobCreatedAt', 'name'];

  /** First part of the job's key: the SHA-256 of its scope (the namespace of job ids, such as a tenant). */
  scopeHash!: string;
  /** The id of the job. */
  jobId!: string;
  /** The job's `createdAt`, so that a new job doesn't inherit the steps of a deleted one with the same id. */
  jobCreatedAt!: number;
  /** The name that the handler or the signal's sender gave, with its suffix. The library's own rows begin with a colon. */
  name!: string;
  /** Which method of the job created it. The column holds `failure` while a step with its own `maxAttempts` has failed. */
  kind!: StepKind;
  /** `open`: a wait or an iteration that has begun. `sent`: a signal that the job hasn't read yet. */
  state!: StepState;
  /** The return value, cursor or signal value as a JSON string. Internal in an open batch. */
  value!: string | null;
  /** When a wait ends at the latest, in microseconds since the Unix epoch. */
  deadline!: number | null;
  /** The pages of an iteration or the members of a batch so far, or the failures of a step with its own `maxAttempts`. Internal in a signal. */
  total!: number;
  /** For a batch, the `jobId` of the `JobDependency` rows whose parents are its members. */
  batchId!: string | null;
  /** When it began, in microseconds since the Unix epoch. */
  createdAt!: number;
  /** When it last changed, in microseconds since the Unix epoch. */
  updatedAt!: number;
}

export { DurableJobStep as JobStep };

/** Rows are deleted with their job. No CHECK constraints: PostgreSQL would parse them for every checkpoint. */
export const jobStepSchema: EntitySchema<DurableJobStep> = defineEntity<DurableJobStep>({
  ...namedClass(DurableJobStep, 'DurableJobStep'),
  tableName: 'durable_job_step',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    scopeHash: p.type(CheckedStringType).$type<string>().fieldName('scope_hash').length(64).primary(),
    jobId: column.string().fieldName('job_id').length(128).primary(),
    jobCreatedAt: column.bigint().fieldName('job_created_at').primary(),
    name: column.string().fieldName('name').length(128).primary(),
    kind: column.string().$type<StepKind>().fieldName('kind').length(16),
    state: column.string().$type<StepState>().fieldName('state').length(16),
    value: column.text().fieldName('value').nullable(),
    deadline: column.bigint().fieldName('deadline').nullable(),
    total: column.integer().fieldName('total'),
    batchId: column.string().fieldName('batch_id').length(128).nullable(),
    createdAt: column.bigint().fieldName('created_at'),
    updatedAt: column.bigint().fieldName('updated_at'),
  },
  indexes: [
    // The batch of a member that has ended, and all open batches for the sweep.
    createIndex('durable_job_step_batch', '(state, batch_id) where batch_id is not null'),
  ],
});
