import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { attemptStates, type AttemptState } from '../core/job/states.ts';
import { check, checksOnSqlite, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/** One attempt of a job. Read-only. Timestamps are microseconds since the Unix epoch, and absent values are null. */
class DurableJobAttempt {
  declare [PrimaryKeyProp]?: ['scopeHash', 'jobId', 'ordinal'];

  /** First part of the job's key: the SHA-256 of its scope (the namespace of job ids, such as a tenant). */
  scopeHash!: string;
  /** Second part of the job's key: its id. */
  jobId!: string;
  /** The attempt number, starting at 1. */
  ordinal!: number;

  /** The fencing token, a UUIDv4 that every write of this attempt carries. */
  token!: string;
  /** The id of the executor (worker) that started the attempt. */
  executorId!: string;
  /**
   * The state of the attempt. It is `failed` even if the job is retried; `snoozed` (postponed by the handler) isn't a
   * failure.
   */
  state!: AttemptState;
  /** The progress in percent, 0 to 100. */
  progress!: number;
  /** The last progress message of the handler. */
  progressMessage!: string | null;
  /** The reason code of an attempt that didn't succeed, such as `lease_lapsed`. */
  failureReason!: string | null;
  /** The error, truncated to 8 KiB. */
  error!: string | null;
  /** The string that the handler returned as a reference to its result. */
  resultRef!: string | null;
  /** Microseconds since the Unix epoch. */
  startedAt!: number;
  /** Microseconds since the Unix epoch; null while it runs. */
  endedAt!: number | null;
  /** The key whose rate limit counts this start; null if the job has none. */
  limitKey!: string | null;
  /** The lines of `job.log()` in their stored form, loaded only if populated. Read them with `jobs.logs()`. */
  log?: string | null;
}

export { DurableJobAttempt as JobAttempt };

/** Attempts are found by primary key, and the token is only compared. */
export const jobAttemptSchema: EntitySchema<DurableJobAttempt> = defineEntity<DurableJobAttempt>({
  ...namedClass(DurableJobAttempt, 'DurableJobAttempt'),
  tableName: 'durable_job_attempt',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    scopeHash: column.string().fieldName('scope_hash').length(64).primary(),
    jobId: column.string().fieldName('job_id').length(128).primary(),
    ordinal: column.integer().fieldName('ordinal').primary(),

    token: column.string().fieldName('token').length(36),
    executorId: column.string().fieldName('executor_id').length(128),
    state: p.type(CheckedStringType).$type<AttemptState>().fieldName('state').length(16),
    progress: column.integer().fieldName('progress'),
    progressMessage: column.text().fieldName('progress_message').nullable(),
    failureReason: column.string().fieldName('failure_reason').length(32).nullable(),
    error: column.text().fieldName('error').nullable(),
    resultRef: column.text().fieldName('result_ref').nullable(),
    startedAt: column.bigint().fieldName('started_at'),
    endedAt: column.bigint().fieldName('ended_at').nullable(),
    limitKey: column.string().fieldName('limit_key').length(128).nullable(),
    // MikroORM 6 wraps a lazy property in a reference unless the second argument is false. MikroORM 7 takes no arguments.
    log: column
      .text()
      .fieldName('log')
      .nullable()
      .lazy(...([true, false] as unknown as [])),
  },
  checks: checksOnSqlite([
    check('durable_job_attempt_state_check', isOneOf => isOneOf('state', attemptStates)),
    check('durable_job_attempt_ended_check', "(ended_at is null) = (state = 'running')"),
    check('durable_job_attempt_result_check', "state <> 'cancelled' or result_ref is null"),
    check('durable_job_attempt_progress_check', 'progress >= 0 and progress <= 100'),
  ]),
  indexes: [
    // Rate limits: a key's newest starts.
    createIndex('durable_job_attempt_key', '(limit_key, started_at) where limit_key is not null'),
    // Listing full keys: the keys with recent starts. A claim's query for the starts of one key doesn't imply this
    // predicate, so it can't be planned with this index, which has the starts of all keys.
    createIndex('durable_job_attempt_keyed', '(started_at) where length(limit_key) > 0'),
  ],
});
