import type { EntityManager } from '@mikro-orm/core';
import type { Jobs } from '../../src/index.ts';
import { Report } from './report.ts';

/** Describes the status of an operation. Read-only. */
export async function statusOf(jobs: Jobs, em: EntityManager, operation: string): Promise<string> {
  const report = await em.fork().findOne(Report, { id: operation });
  if (!report) throw new Error(`operation ${operation} not found`);

  return [
    `submission: ${await stateOf(jobs, operation)}`,
    `task: ${report.taskId ?? 'not confirmed'}`,
    `watch: ${await stateOf(jobs, `${operation}:watch`)}`,
    `result: ${report.result ?? 'not confirmed'}`,
  ].join('\n');
}

async function stateOf(jobs: Jobs, id: string): Promise<string> {
  const job = await jobs.get(id);
  if (!job) return 'no job';

  const attempts = `${job.state}, ${job.attemptCount} attempts`;
  return job.lastError === null || job.state === 'succeeded'
    ? attempts
    : `${attempts}, last error: ${job.lastError.split('\n')[0]}`;
}
