import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { check, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * Policies for cron occurrences that weren't fired on time: one job for all of them, no job, or one job each up to a
 * limit.
 */
export const missedPolicies = ['one', 'none', 'all'] as const;
export type MissedPolicy = (typeof missedPolicies)[number];

/** Policies for an occurrence while the job of an earlier one hasn't finished: enqueue it anyway, or skip it. */
export const overlapPolicies = ['queue', 'skip'] as const;
export type OverlapPolicy = (typeof overlapPolicies)[number];

/**
 * A recurring job: a cron schedule that enqueues a job at each occurrence. Read-only. Timestamps are microseconds since
 * the Unix epoch, and absent values are null.
 */
class DurableRecurringJob {
  declare [PrimaryKeyProp]?: ['scopeHash', 'id'];

  /** First part of the key: lower-case hex SHA-256 of the scope's UTF-8. */
  scopeHash!: string;
  /** Second part of the key: the id that you gave. */
  id!: string;
  /** The scope (the namespace of job ids, such as a tenant) in readable form. Rows are identified by the hash. */
  scope!: string;

  /** The cron expression, with aliases and open steps expanded, or an interval such as `@every 5400s`. */
  cron!: string;
  /** The IANA time zone of the cron expression. */
  timeZone!: string;

  /** Name of the definition that runs its jobs. */
  name!: string;
  /** Version of that definition. */
  version!: string;
  /** The payload of each job, as a JSON string. */
  payload!: string;
  /** The queue of its jobs. */
  queue!: string;
  /** The priority of its jobs; higher starts first. */
  priority!: number;
  /** The maximum number of attempts of each job. */
  maxAttempts!: number;
  /** The timeout of one attempt, in milliseconds; null unless it overrides the definition. */
  timeoutMs!: number | null;
  /** The retry policy as a JSON string; null unless it overrides the definition. */
  retryPolicy!: string | null;
  /** No retry of a job is scheduled later than this many milliseconds after its occurrence. */
  lifetimeMs!: number | null;
  /**
   * Whether a job whose attempt was interrupted, for example by a crash, is requeued automatically (`requeue`) or waits
   * for an operator (`hold`).
   */
  onInterrupt!: 'hold' | 'requeue';
  /** The metadata of each job, as a JSON string. Keys that begin with `mikro-orm-jobs.` describe the schedule instead. */
  metadata!: string | null;

  /** The policy for occurrences that weren't fired on time; see `missedPolicies`. */
  missed!: MissedPolicy;
  /** The maximum number of missed occurrences that get a job; null unless `missed` is `all`. */
  missedLimit!: number | null;
  /** The policy for an occurrence while the job of an earlier one hasn't finished; see `overlapPolicies`. */
  overlap!: OverlapPolicy;

  /** The next occurrence, in microseconds since the Unix epoch; null if there is none. */
  nextFireAt!: number | null;
  /** The last occurrence that was fired, in microseconds since the Unix epoch. */
  lastFireAt!: number | null;
  /** Whether it is paused: its occurrences then enqueue no jobs. */
  paused!: boolean;
  /** Microseconds since the Unix epoch. */
  createdAt!: number;
  /** Microseconds since the Unix epoch. */
  updatedAt!: number;
  /** The limit key of its jobs. Null if their definition had no `limit`; `''` if `limit.key` returned null. */
  limitKey!: string | null;
  /** The `limitKey` that an `onFailure` job gets. */
  failureLimitKey!: string | null;
  /** The subject of its jobs. */
  subject!: string | null;
}

export { DurableRecurringJob as RecurringJob };

export const recurringJobSchema: EntitySchema<DurableRecurringJob> = defineEntity<DurableRecurringJob>({
  ...namedClass(DurableRecurringJob, 'DurableRecurringJob'),
  tableName: 'durable_recurring_job',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    scopeHash: column.string().fieldName('scope_hash').length(64).primary(),
    id: column.string().fieldName('id').length(128).primary(),
    scope: column.text().fieldName('scope'),

    cron: column.string().fieldName('cron').length(255),
    timeZone: column.string().fieldName('time_zone').length(64),

    name: column.string().fieldName('name').length(255),
    version: column.string().fieldName('version').length(64),
    payload: column.text().fieldName('payload'),
    queue: column.string().fieldName('queue').length(255),
    priority: column.integer().fieldName('priority'),
    maxAttempts: column.integer().fieldName('max_attempts'),
    timeoutMs: column.integer().fieldName('timeout_ms').nullable(),
    retryPolicy: column.text().fieldName('retry_policy').nullable(),
    lifetimeMs: column.bigint().fieldName('lifetime_ms').nullable(),
    onInterrupt: column.string().$type<'hold' | 'requeue'>().fieldName('on_interrupt').length(16),
    metadata: column.text().fieldName('metadata').nullable(),

    missed: p.type(CheckedStringType).$type<MissedPolicy>().fieldName('missed').length(16),
    missedLimit: column.integer().fieldName('missed_limit').nullable(),
    overlap: column.string().$type<OverlapPolicy>().fieldName('overlap').length(16),

    nextFireAt: column.bigint().fieldName('next_fire_at').nullable(),
    lastFireAt: column.bigint().fieldName('last_fire_at').nullable(),
    paused: column.boolean().fieldName('paused'),
    createdAt: column.bigint().fieldName('created_at'),
    updatedAt: column.bigint().fieldName('updated_at'),
    limitKey: column.string().fieldName('limit_key').length(128).nullable(),
    failureLimitKey: column.string().fieldName('failure_limit_key').length(128).nullable(),
    subject: column.string().fieldName('subject').length(255).nullable(),
  },
  checks: [
    check('durable_recurring_job_interrupt_check', isOneOf => isOneOf('on_interrupt', ['hold', 'requeue'])),
    check('durable_recurring_job_missed_check', isOneOf => isOneOf('missed', missedPolicies)),
    check('durable_recurring_job_limit_check', "missed_limit is null or (missed = 'all' and missed_limit >= 1)"),
    check('durable_recurring_job_overlap_check', isOneOf => isOneOf('overlap', overlapPolicies)),
  ],
  indexes: [
    // Scheduler: due recurring jobs, earliest first.
    createIndex('durable_recurring_job_due', '(next_fire_at) where not paused and next_fire_at is not null'),
  ],
});
