import { defineEntity, type EntitySchema } from '@mikro-orm/core';
import { column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/** The statistics of the attempts that one executor (worker) ran in a five-minute period. Read-only. */
class DurableJobStatistics {
  /** The start of the period, in microseconds since the Unix epoch. */
  since!: number;
  /** The id of the executor. */
  executorId!: string;
  /** The statistics per queue and job definition, as a JSON string. */
  numbers!: string;
}

export { DurableJobStatistics as JobStatistics };

export const jobStatisticsSchema: EntitySchema<DurableJobStatistics> = defineEntity<DurableJobStatistics>({
  ...namedClass(DurableJobStatistics, 'DurableJobStatistics'),
  tableName: 'durable_job_statistics',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    since: column.bigint().fieldName('since').primary(),
    executorId: column.string().fieldName('executor_id').length(128).primary(),
    numbers: column.text().fieldName('numbers'),
  },
});
