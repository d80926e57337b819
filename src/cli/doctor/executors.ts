import { nameOf } from '../commands/job-table.ts';
import { formatCount } from '../output/format-count.ts';
import { formatDuration } from '../output/format-time.ts';
import type { Check, Finding } from './check.ts';

export const unhandledJobs: Check = {
  name: 'somebody runs each job',
  run: async ({ jobs }) => {
    const unknown = await jobs.admin.unknown();

    return unknown.map((lane): Finding => {
      const { queue, queued, isMore } = lane;
      return {
        level: 'broken',
        problem: `No active executor handles ${nameOf(lane)} in queue ${queue}: ${formatCount(queued, 'job', isMore)} waiting.`,
        remedy: ['Start an executor with this handler and queue, or `cancel` the jobs.'],
      };
    });
  },
};

export const expiredLeases: Check = {
  name: 'executors are alive',
  run: async ({ jobs, terminal }) => {
    const now = terminal.now();
    const expired = (await jobs.admin.executors()).filter(
      ({ leaseUntil }) => leaseUntil !== null && leaseUntil.getTime() < now,
    );

    return expired.map(({ name, host, leaseUntil }): Finding => {
      return {
        level: 'broken',
        problem: `The lease of executor ${name} on ${host} expired ${formatDuration(now - leaseUntil!.getTime())} ago.`,
        remedy: ['Check whether its process is still running. Another executor will recover its jobs.'],
      };
    });
  },
};
