import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { finishedStates, jobStates, type JobState } from '../core/job/states.ts';
import { check, checksOnSqlite, createIndex, createUniqueIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * A job as it is stored. Read-only: `em.find(Job, …)` works, but a flush ignores changes.
 *
 * Properties are the raw column values. Timestamps (`…At`, `initialNotBefore`, `retryUntil`) are microseconds since the
 * Unix epoch, and absent values are null.
 */
class DurableJob {
  declare [PrimaryKeyProp]?: ['scopeHash', 'id'];

  /** First part of the key: lower-case hex SHA-256 of the scope's UTF-8. */
  scopeHash!: string;
  /** Second part of the key: the id that you gave, or a UUIDv7 generated with the submission. */
  id!: string;
  /** The scope (the namespace of job ids, such as a tenant) in readable form. Rows are identified by the hash. */
  scope!: string;

  /** Name of the definition that runs the job. */
  name!: string;
  /** Version of that definition. */
  version!: string;
  /**
   * The payload as a JSON string, byte for byte as submitted. Part of the job's identity: submitting the same scope and
   * id with another value is a conflict.
   */
  payload!: string;
  /**
   * The payload as repaired by an operator, as a JSON string. Handlers get it instead of the submitted one. Not part of
   * the identity.
   */
  payloadOverride!: string | null;

  /** The queue of the job. */
  queue!: string;
  /** Jobs with a higher priority start first. */
  priority!: number;
  /** The maximum number of attempts, as submitted. Part of the job's identity. */
  maxAttempts!: number;
  /**
   * The current maximum number of attempts. It is raised when a handler postpones the job (snooze) and when an operator
   * requeues it with new attempts (resurrect).
   */
  attemptLimit!: number;
  /** `notBefore` as submitted, in microseconds since the Unix epoch. Part of the job's identity. */
  initialNotBefore!: number | null;
  /** The earliest time of the next attempt, in microseconds since the Unix epoch. */
  nextRunAt!: number;

  /** The state. Scheduled and retrying jobs are `queued`, with a later `nextRunAt`. */
  state!: JobState;
  /** The number of attempts so far, which is also the number of the latest attempt. */
  attemptCount!: number;
  /** Failures recorded since the submission or the last resurrection. */
  failureCount!: number;
  /** The fencing token of the running attempt, a UUIDv4; null unless the job is running. */
  attemptToken!: string | null;
  /**
   * The id of the executor (worker) that holds the running attempt. With `keep: 'job'`, it can remain after success.
   */
  executorId!: string | null;
  /**
   * Whether a job whose attempt was interrupted, for example by a crash, is requeued automatically (`requeue`) or waits
   * for an operator (`hold`).
   */
  onInterrupt!: 'hold' | 'requeue';
  /** The timeout of one attempt, in milliseconds; null unless the submission overrides its definition. */
  timeoutMs!: number | null;
  /** The retry policy as a JSON string; null unless the submission overrides its definition. */
  retryPolicy!: string | null;
  /** No retry is scheduled later than this, in microseconds since the Unix epoch. */
  retryUntil!: number | null;

  /** The progress of the latest attempt, in percent (0 to 100). */
  progress!: number;
  /** The progress message of the latest attempt. */
  progressMessage!: string | null;
  /**
   * When cancellation was requested, in microseconds since the Unix epoch. It is checked when the running attempt ends.
   */
  cancelRequestedAt!: number | null;
  /** The reason given for the cancellation. */
  cancelReason!: string | null;
  /**
   * A string that refers to the result: returned by the handler or passed to `markSucceeded`. Null unless the job
   * succeeded.
   */
  resultRef!: string | null;
  /** Why the job, or its latest attempt, didn't succeed: a reason code such as `cancelled_by_parent`. */
  failureReason!: string | null;
  /** The last error, truncated to 8 KiB. */
  lastError!: string | null;

  /** The deduplication key, which only one active (`awaiting`, `queued` or `running`) job of a scope can hold. */
  uniqueKey!: string | null;
  /** Hash of scope and unique key, unique in the table; null as soon as the job has finished. */
  uniqueHash!: string | null;
  /** The id of the recurring job that enqueued this one. `initialNotBefore` is the time of that cron occurrence. */
  recurringId!: string | null;
  /** W3C `traceparent` at the submission. */
  traceParent!: string | null;
  /** W3C `tracestate` at the submission. W3C baggage is stored in it, as the list member `mikro-orm-jobs`. */
  traceState!: string | null;
  /** The submission's metadata, as a JSON string. */
  metadata!: string | null;
  /** Who performed the last operator action, such as a cancel or retry: the `actor` option of that call. */
  changedBy!: string | null;
  /** The version of the row, incremented by every write. */
  revision!: number;
  /** Microseconds since the Unix epoch, strictly increasing within the process that submitted. */
  createdAt!: number;
  /** When the job finished, in microseconds since the Unix epoch; null while it is active. */
  finishedAt!: number | null;
  /** The queue as submitted, if an operator has moved the job since. Part of the job's identity. */
  initialQueue!: string | null;
  /** When its last attempt started, in microseconds since the Unix epoch. */
  startedAt!: number | null;
  /**
   * What is retained after success: the job without its attempt row (`job`), nothing (`nothing`), or everything (null).
   */
  keep!: 'job' | 'nothing' | null;
  /** What the handler returned, as a JSON string. Null unless the job succeeded and its definition has `result`. */
  result!: string | null;
  /** Hash of scope, name and `dedupe.key`, by which waiting duplicates are merged; null for other jobs. */
  dedupeHash!: string | null;
  /** The `dedupe` option as a JSON string. */
  dedupe!: string | null;
  /** For an `onFailure` job: which job failed and why, as a JSON string. */
  failure!: string | null;
  /** The key of its limits. Null if its definition had no `limit`; `''` if `limit.key` returned null. */
  limitKey!: string | null;
  /** The `limitKey` that an `onFailure` job gets. */
  failureLimitKey!: string | null;
  /** What the job is about, such as `order:42`. Indexed, and not part of the job's identity. */
  subject!: string | null;
  /** If an operator ran a job again to create this one, the id of the original, which is in the same scope. */
  copyOf!: string | null;
}

export { DurableJob as Job };

export const jobSchema: EntitySchema<DurableJob> = defineEntity<DurableJob>({
  ...namedClass(DurableJob, 'DurableJob'),
  tableName: 'durable_job',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    scopeHash: column.string().fieldName('scope_hash').length(64).primary(),
    id: column.string().fieldName('id').length(128).primary(),
    scope: column.text().fieldName('scope'),

    name: column.string().fieldName('name').length(255),
    version: column.string().fieldName('version').length(64),
    payload: column.text().fieldName('payload'),
    payloadOverride: column.text().fieldName('payload_override').nullable(),

    queue: column.string().fieldName('queue').length(255),
    priority: column.integer().fieldName('priority'),
    maxAttempts: column.integer().fieldName('max_attempts'),
    attemptLimit: column.integer().fieldName('attempt_limit'),
    initialNotBefore: column.bigint().fieldName('initial_not_before').nullable(),
    nextRunAt: column.bigint().fieldName('next_run_at'),

    state: p.type(CheckedStringType).$type<JobState>().fieldName('state').length(16),
    attemptCount: column.integer().fieldName('attempt_count'),
    failureCount: column.integer().fieldName('failure_count'),
    attemptToken: column.string().fieldName('attempt_token').length(36).nullable(),
    executorId: column.string().fieldName('executor_id').length(128).nullable(),
    onInterrupt: column.string().fieldName('on_interrupt').length(16),
    timeoutMs: column.integer().fieldName('timeout_ms').nullable(),
    retryPolicy: column.text().fieldName('retry_policy').nullable(),
    retryUntil: column.bigint().fieldName('retry_until').nullable(),

    progress: column.integer().fieldName('progress'),
    progressMessage: column.text().fieldName('progress_message').nullable(),
    cancelRequestedAt: column.bigint().fieldName('cancel_requested_at').nullable(),
    cancelReason: column.text().fieldName('cancel_reason').nullable(),
    resultRef: column.text().fieldName('result_ref').nullable(),
    failureReason: column.string().fieldName('failure_reason').length(32).nullable(),
    lastError: column.text().fieldName('last_error').nullable(),

    uniqueKey: column.string().fieldName('unique_key').length(255).nullable(),
    uniqueHash: column.string().fieldName('unique_hash').length(64).nullable(),
    recurringId: column.string().fieldName('recurring_id').length(255).nullable(),
    traceParent: column.string().fieldName('trace_parent').length(128).nullable(),
    traceState: column.string().fieldName('trace_state').length(512).nullable(),
    metadata: column.text().fieldName('metadata').nullable(),
    changedBy: column.string().fieldName('changed_by').length(255).nullable(),
    revision: column.integer().fieldName('revision'),
    createdAt: column.bigint().fieldName('created_at'),
    finishedAt: column.bigint().fieldName('finished_at').nullable(),
    initialQueue: column.string().fieldName('initial_queue').length(255).nullable(),
    startedAt: column.bigint().fieldName('started_at').nullable(),
    keep: column.string().$type<'job' | 'nothing' | null>().fieldName('keep').length(16).nullable(),
    result: column.text().fieldName('result').nullable(),
    dedupeHash: column.string().fieldName('dedupe_hash').length(64).nullable(),
    dedupe: column.text().fieldName('dedupe').nullable(),
    failure: column.text().fieldName('failure').nullable(),
    limitKey: column.string().fieldName('limit_key').length(128).nullable(),
    failureLimitKey: column.string().fieldName('failure_limit_key').length(128).nullable(),
    subject: column.string().fieldName('subject').length(255).nullable(),
    copyOf: column.string().fieldName('copy_of').length(128).nullable(),
  },
  checks: checksOnSqlite([
    check('durable_job_state_check', isOneOf => isOneOf('state', jobStates)),
    check(
      'durable_job_queued_check',
      "state <> 'queued' or (attempt_token is null and cancel_requested_at is null and attempt_count < attempt_limit)",
    ),
    check('durable_job_running_check', "state <> 'running' or (attempt_token is not null and executor_id is not null)"),
    check('durable_job_finished_check', isOneOf => `(finished_at is not null) = (${isOneOf('state', finishedStates)})`),
    check('durable_job_unique_check', 'finished_at is null or unique_hash is null'),
    check('durable_job_result_check', "state <> 'cancelled' or result_ref is null"),
    check('durable_job_progress_check', 'progress >= 0 and progress <= 100'),
  ]),
  indexes: [
    // Starting jobs: the queued jobs of each queue, name, version and priority, by due time.
    createIndex(
      'durable_job_claim',
      `(queue, name, version, priority desc, next_run_at, created_at) where state = 'queued'`,
    ),
    // Concurrency limits: a queue's running jobs. Recovery, lease renewal and shutdown scan all of this small index.
    createIndex('durable_job_running', `(queue, executor_id) where state = 'running'`),
    // Limits per key: the next key of a lane, and that key's jobs by due time. With `is true` (see `hasState`), a query
    // for this index or the next can't be planned with one that has the jobs of all keys.
    createIndex(
      'durable_job_key_claim',
      `(queue, name, version, priority desc, limit_key, next_run_at, created_at) where (state in ('queued')) is true and limit_key is not null`,
    ),
    // Limits per key: a key's running jobs.
    createIndex(
      'durable_job_key_running',
      `(limit_key) where (state in ('running')) is true and limit_key is not null`,
    ),
    // Ordered keys: the oldest job that holds a key.
    createIndex(
      'durable_job_key_order',
      `(limit_key, created_at, scope_hash, id) where limit_key is not null and (finished_at is null or state = 'interrupted')`,
    ),
    // Dependency resolution: the jobs that wait for parents.
    createIndex('durable_job_awaiting', `(scope_hash, id) where state = 'awaiting'`),
    // Recurring jobs: the newest job of each.
    createIndex('durable_job_recurring', '(scope_hash, recurring_id, created_at desc) where recurring_id is not null'),
    // Recurring jobs with `overlap: 'skip'`: whether one of their jobs is active.
    createIndex(
      'durable_job_recurring_active',
      '(scope_hash, recurring_id) where recurring_id is not null and finished_at is null',
    ),
    // Deduplication: one active job per unique key.
    createUniqueIndex('durable_job_unique', '(unique_hash) where unique_hash is not null'),
    // Deduplication among waiting jobs: the unfinished jobs that have a `dedupe` key but don't hold it.
    createIndex(
      'durable_job_dedupe',
      `(dedupe_hash) where dedupe_hash is not null and unique_hash is null and finished_at is null`,
    ),
    // Filters and `cancelBySubject()`: a subject's jobs, in one scope or in all, and its unfinished ones.
    createIndex('durable_job_subject', '(subject, scope_hash, finished_at) where subject is not null'),
    // Pruning and dead letters: finished jobs by state and time.
    createIndex('durable_job_finished', '(state, finished_at) where finished_at is not null'),
    // Listing, newest first. Including the primary key would make this the largest index, so queries sort the ties.
    createIndex('durable_job_listing', '(created_at desc)'),
  ],
});
