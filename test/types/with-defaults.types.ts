// Types of `defineJob.withDefaults` and of the executor's options. Compiled by both type checks, never run.
import { z } from 'zod';
import { defineJob, type JobResult, type Jobs, type RunUntilIdleResult } from '../../src/index.ts';
import type { SameType } from './same-type.ts';

export const defineAppJob = defineJob.withDefaults({ onInterrupt: 'requeue' }).withDefaults({ queue: 'mail' });

export function definitions(): void {
  void (true satisfies SameType<typeof defineAppJob, typeof defineJob>);
  const failed = defineAppJob<{ id: string }>()({ name: 'failed' });
  const checked = defineAppJob({ name: 'checked', schema: z.object({ id: z.string() }), onFailure: failed });
  void (true satisfies SameType<typeof checked.name, 'checked'>);

  const _counted = defineAppJob<null, { count: number }>()({ name: 'counted', result: true });
  void (true satisfies SameType<JobResult<typeof _counted>['count'], number>);

  // @ts-expect-error the payload type is kept
  checked.create({ id: 5 });
  // @ts-expect-error the failure job doesn't accept this payload
  defineAppJob<number>()({ name: 'number', onFailure: failed });
  // @ts-expect-error a name can't be shared
  defineJob.withDefaults({ name: 'shared' });
  // @ts-expect-error nor can a failure job, whose payload type must fit each definition
  defineJob.withDefaults({ onFailure: failed });
}

export function executors(jobs: Jobs): Promise<RunUntilIdleResult> {
  // @ts-expect-error a queue's concurrency is a number
  jobs.executor({ handlers: [], queues: { mail: { concurrency: 3 } } });

  return jobs.executor({ handlers: [], queues: { mail: 20, reports: 1 } }).runUntilIdle({ timeout: '40s' });
}
