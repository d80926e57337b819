import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { check } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * `active`: may claim jobs. `lapsed`: its lease expired, and another executor declared it dead. `stopped`: shut down.
 */
export const executorStates = ['active', 'lapsed', 'stopped'] as const;
export type ExecutorState = (typeof executorStates)[number];

/** An executor (worker) and its lease. Read-only. Timestamps are microseconds since the Unix epoch. */
class DurableExecutor {
  /** Generated each time an executor starts. */
  id!: string;
  /** The `name` option of `jobs.executor()`. */
  name!: string;
  /** The host name of its machine. */
  host!: string;
  /** Only an `active` executor may claim jobs. */
  state!: ExecutorState;
  /** When its lease expires, in microseconds since the Unix epoch; null if it has no lease. */
  leaseUntil!: number | null;
  /** Microseconds since the Unix epoch. */
  startedAt!: number;
  /** The queues and job definitions that it handles, their failure jobs and its concurrency, as a JSON string. */
  metadata!: string | null;
}

export { DurableExecutor as JobExecutor };

/** No secondary index: the table is small, and an index on the lease would prevent HOT updates on renewal. */
export const jobExecutorSchema: EntitySchema<DurableExecutor> = defineEntity<DurableExecutor>({
  ...namedClass(DurableExecutor, 'DurableExecutor'),
  tableName: 'durable_executor',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    id: column.string().fieldName('id').length(128).primary(),
    name: column.string().fieldName('name').length(255),
    host: column.string().fieldName('host').length(255),
    state: p.type(CheckedStringType).$type<ExecutorState>().fieldName('state').length(16),
    leaseUntil: column.bigint().fieldName('lease_until').nullable(),
    startedAt: column.bigint().fieldName('started_at'),
    metadata: column.text().fieldName('metadata').nullable(),
  },
  checks: [check('durable_executor_state_check', isOneOf => isOneOf('state', executorStates))],
});
