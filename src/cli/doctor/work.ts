import { nameOf } from '../commands/job-table.ts';
import { countOf } from '../screen/counts.ts';
import { spanOf } from '../screen/times.ts';
import type { Check, Finding } from './check.ts';

export const unserved: Check = {
  name: 'somebody runs each job',
  run: async ({ jobs }) => {
    const unknown = await jobs.admin.unknown();

    return unknown.map((lane): Finding => {
      const { queue, queued, isMore } = lane;
      return {
        level: 'broken',
        problem: `No active executor handles ${nameOf(lane)} in queue ${queue}: ${countOf(queued, 'job', isMore)} waiting.`,
        remedy: ['Start an executor with this handler and queue, or `cancel` the jobs.'],
      };
    });
  },
};

export const lapsed: Check = {
  name: 'executors are alive',
  run: async ({ jobs, terminal }) => {
    const now = terminal.now();
    const silent = (await jobs.admin.executors()).filter(
      ({ leaseUntil }) => leaseUntil !== null && leaseUntil.getTime() < now,
    );

    return silent.map(({ name, host, leaseUntil }): Finding => {
      return {
        level: 'broken',
        problem: `The lease of executor ${name} on ${host} expired ${spanOf(now - leaseUntil!.getTime())} ago.`,
        remedy: ['Check whether its process is still running. Another executor will recover its jobs.'],
      };
    });
  },
};
