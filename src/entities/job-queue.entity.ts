import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { check } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * The settings of a queue. A queue without a row isn't paused and has no concurrency limit. Read-only. Timestamps are
 * microseconds since the Unix epoch, and absent values are null.
 */
class DurableJobQueue {
  /** The name of the queue. */
  name!: string;
  /** Whether the queue is paused. No new attempts start; running jobs continue. */
  paused!: boolean;
  /** The concurrency limit across all executors; null for no limit. */
  maxRunning!: number | null;
  /** Who last changed the settings: the `actor` option of that call. */
  changedBy!: string | null;
  /** The time of the last change, in microseconds since the Unix epoch. */
  updatedAt!: number;
}

export { DurableJobQueue as JobQueue };

/**
 * No secondary index: the table is small. To enforce a concurrency limit, an executor locks the queue's row while it
 * starts jobs.
 */
export const jobQueueSchema: EntitySchema<DurableJobQueue> = defineEntity<DurableJobQueue>({
  ...namedClass(DurableJobQueue, 'DurableJobQueue'),
  tableName: 'durable_job_queue',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    name: p.type(CheckedStringType).$type<string>().fieldName('name').length(255).primary(),
    paused: column.boolean().fieldName('paused'),
    maxRunning: column.integer().fieldName('max_running').nullable(),
    changedBy: column.string().fieldName('changed_by').length(255).nullable(),
    updatedAt: column.bigint().fieldName('updated_at'),
  },
  checks: [check('durable_job_queue_cap_check', 'max_running is null or max_running >= 1')],
});
