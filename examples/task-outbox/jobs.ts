import type { EntityManager } from '@mikro-orm/core';
import { z } from 'zod';
import { defineJob, SnoozeError, type Executor, type Jobs } from '../../src/index.ts';
import type { TaskClient } from './client.ts';
import { Report } from './report.ts';

/** The job id is the operation id. The stored payload is the request body, which every attempt sends byte for byte. */
export const submitTask = defineJob({
  name: 'task.submit',
  schema: z.object({
    operation: z.string().regex(/^[0-9a-f]{32}$/, 'expected 32 lower-case hex digits'),
    source: z.string().regex(/^(?=.*\S)[^\p{Cc}\p{Cs}]{1,512}$/su, 'expected 1 to 512 characters, not only spaces'),
    timeoutMs: z.int().min(1).optional(), // counted from when the platform receives the task
  }),
  onInterrupt: 'requeue', // the idempotency key makes a retry safe
  maxAttempts: 100,
  retry: { base: '1s', cap: '1m', lifetime: '1d' }, // shorter than the platform's key retention
});

/** Waits for the task's result. */
export const watchTask = defineJob<{ taskId: string }>()({
  name: 'task.watch',
  onInterrupt: 'requeue',
  maxAttempts: 100,
});

const taskTimeoutMs = 60_000;

/** Stores the report and the job that submits its task in one transaction. Returns false if they already exist. */
export async function enqueue(jobs: Jobs, em: EntityManager, report: Report, queue = 'default'): Promise<boolean> {
  const { id, source } = report;
  const submission = submitTask.create({ operation: id, source, timeoutMs: taskTimeoutMs }, { id, queue });

  return em.fork().transactional(async em => {
    const [stored] = await jobs.stage(em, [submission]);
    if (stored!.created) em.persist(report);
    return stored!.created;
  });
}

/** Creates the executor that submits the queue's tasks. Any number of processes can run one. */
export function senderOf(jobs: Jobs, platform: TaskClient, queue = 'default'): Executor<EntityManager> {
  return jobs.executor({
    handlers: handlersOf(jobs, platform),
    queues: [queue],
    pollInterval: '500ms',
    // Short times keep the example fast: after a crash, a job stays locked until its lease expires.
    ...{ lease: '5s', renewEvery: '1s', clockSkew: '1s', maintenanceInterval: '1s' },
  });
}

function handlersOf(jobs: Jobs, platform: TaskClient) {
  return [
    jobs.handler(submitTask, async job => {
      // Operation ids must be unique across tenants. If yours aren't, add `job.scope` to this key.
      const task = await platform.submit(`outbox-task-${job.id}`, job.payloadText, job.signal);

      // The task id, the job that polls for the result and this job's completion commit atomically.
      await job.transactional(async em => {
        (await em.findOneOrFail(Report, { id: job.id })).taskId = task.id;
        await jobs.stage(
          em,
          watchTask.create({ taskId: task.id }, { scope: job.scope, id: `${job.id}:watch`, queue: job.queue }),
        );
        return task.id;
      });
    }),

    jobs.handler(watchTask, async job => {
      const task = await platform.get(job.payload.taskId, job.signal);
      // A snoozed job frees its worker slot. Each poll stores an attempt, so the interval grows.
      if (task.result === null) throw new SnoozeError(Math.min(job.attempt * 1000, 600_000));

      await job.transactional(async em => {
        (await em.findOneOrFail(Report, { taskId: task.id })).result = task.result;
      });
    }),
  ];
}
