import { setTimeout as delay } from 'node:timers/promises';
import type { App, Role } from '../contracts.ts';
import { role as executor } from './executor.ts';

const keys = ['ordered', 'exclusive'] as const;
const parts = [1, 2];

/** An item is a workflow of two parts, between which no other job of its key may run. */
export const role: Role = {
  ...executor,
  name: 'limited workflows',
  hasSteps: true,
  exemptionOn: (_, { name }) =>
    name.startsWith('deployment') ? null : 'the cells of steps and of limited jobs cover it',

  create: ({ library, jobs, hasExtraStep, recordStart }) => {
    const handlers = keys.map(key =>
      jobs.handler(definitionOf(library, key, hasExtraStep), async job => {
        // A job that waits for other code keeps only an ordered key.
        if (hasExtraStep && key === 'ordered') await job.step('extra', () => {});
        for (const part of parts) {
          await job.step(`part:${part}`, async () => {
            recordStart(job.id, job.attempt);
            await delay(1000);
          });
          if (key === 'ordered') await job.sleep(`pause:${part}`, '500ms');
        }
      }),
    );
    return jobs.executor({ handlers });
  },

  add: async (cell, ids) => {
    await cell.jobs.submit(ids.map(id => definitionOf(cell.library, keyOf(id), false).create(null, { id })));
  },

  audit: async cell => {
    const jobs = await cell.sql<{ id: string; state: string }>('select id, state from durable_job');

    return jobs.flatMap(({ id, state }) => {
      const ran = cell.starts.map(start => start.id).filter(other => keyOf(other) === keyOf(id));
      const isWhole = state === 'succeeded' && ran.lastIndexOf(id) - ran.indexOf(id) === parts.length - 1;
      return isWhole ? [] : [`${id} is ${state}, and its key ran ${ran.join()}`];
    });
  },
};

function definitionOf({ defineWorkflow }: App['library'], key: (typeof keys)[number], hasExtraStep: boolean) {
  return defineWorkflow<null>()({
    name: `work.${key}`,
    steps: ['part', 'pause', ...(hasExtraStep ? ['extra'] : [])],
    limit: { key: () => key, concurrency: 1, ordered: key === 'ordered' },
  });
}

function keyOf(id: string) {
  return keys[Number(id.split('-')[1]) % keys.length]!;
}
