import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { check, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * An operator's settings for a limit key. A key without a row isn't paused and has the limits of its definition.
 * Read-only. Timestamps are microseconds since the Unix epoch, and absent values are null.
 */
class DurableJobLimitKey {
  declare [PrimaryKeyProp]?: 'limitKey';

  /** The key, as a definition's `limit.key` returned it. */
  limitKey!: string;
  /** Whether the key is paused. No new attempts start; running jobs continue. */
  paused!: boolean;
  /** The concurrency limit; null for the definition's. */
  maxRunning!: number | null;
  /** The maximum number of starts in any `periodMs`; null for the definition's rate limit. */
  maxStarts!: number | null;
  /** The period of `maxStarts`, in milliseconds. */
  periodMs!: number | null;
  /** Who last changed the settings: the `actor` option of that call. */
  changedBy!: string | null;
  /** The time of the last change, in microseconds since the Unix epoch; null if an executor created the row to lock it. */
  updatedAt!: number | null;
}

export { DurableJobLimitKey as JobLimitKey };

/** To enforce a key's limits, an executor locks its row while it counts and starts jobs. */
export const jobLimitKeySchema: EntitySchema<DurableJobLimitKey> = defineEntity<DurableJobLimitKey>({
  ...namedClass(DurableJobLimitKey, 'DurableJobLimitKey'),
  tableName: 'durable_job_key',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    limitKey: p.type(CheckedStringType).$type<string>().fieldName('limit_key').length(128).primary(),
    paused: column.boolean().fieldName('paused'),
    maxRunning: column.integer().fieldName('max_running').nullable(),
    maxStarts: column.integer().fieldName('max_starts').nullable(),
    periodMs: column.integer().fieldName('period_ms').nullable(),
    changedBy: column.string().fieldName('changed_by').length(255).nullable(),
    updatedAt: column.bigint().fieldName('updated_at').nullable(),
  },
  checks: [
    check('durable_job_key_running_check', 'max_running is null or max_running >= 1'),
    check('durable_job_key_rate_check', '(max_starts is null) = (period_ms is null)'),
  ],
  indexes: [
    // Listing keys: the few with settings, among the many rows that exist only to be locked.
    createIndex('durable_job_key_set', '(limit_key) where paused or max_running is not null or max_starts is not null'),
  ],
});
