import { describeKey } from '../../core/basics/errors.ts';
import { isFinished } from '../../core/job/states.ts';
import type { StoredJob } from './stored-job.ts';

const rules: Readonly<Record<string, (job: StoredJob) => boolean>> = {
  'a queued job has attempts left, no token and no cancel request': job =>
    job.state !== 'queued' ||
    (job.token === null && job.cancelRequestedAt === null && job.attemptCount < job.attemptLimit),
  'a running job has a token and an executor': job =>
    job.state !== 'running' || (job.token !== null && job.executorId !== null),
  'a job has `finishedAt` if and only if it has finished': job => isFinished(job.state) === (job.finishedAt !== null),
  'a finished job holds no unique key': job => job.finishedAt === null || job.heldKey === null,
  'a cancelled job has no result': job => job.state !== 'cancelled' || job.resultRef === null,
  'progress is from 0 to 100': job => job.progress >= 0 && job.progress <= 100,
};

/** The equivalent of the database's check constraints. @throws Error naming the violated rule */
export function checkJob(job: StoredJob): void {
  const broken = Object.entries(rules).find(([, holds]) => !holds(job));
  if (broken !== undefined) {
    throw new Error(`Check failed for job ${describeKey(job)}: ${broken[0]}.`);
  }
}
