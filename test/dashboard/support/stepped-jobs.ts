import { z } from 'zod';
import { defineJob, defineWorkflow, PermanentError, type JobOf, type Jobs } from '../../../src/index.ts';

export const owner = { scope: 'acme', id: 'order-1' };
export const printLabel = defineJob<object>()({ name: 'label.print' });
export const fulfil = defineWorkflow<{ apiKey: string }>()({
  name: 'order.fulfil',
  steps: ['charge', 'fetch-token', 'cool-off', 'lines', 'labels'],
  signals: { approved: z.boolean(), declined: true },
});

export type Fulfilment = (job: JobOf<typeof fulfil>) => Promise<void>;

/** Submits the job `owner` unless it exists, and runs it until it waits or ends. Its batch members stay queued. */
export async function runOwner(jobs: Jobs, handle: Fulfilment, scope = owner.scope): Promise<void> {
  if ((await jobs.scope(scope).get(owner.id)) === null) {
    await jobs.submit(fulfil.create({ apiKey: 'sk-12345678' }, { ...owner, scope }));
  }
  await jobs.executor({ lease: false, handlers: [jobs.handler(fulfil, handle)] }).runUntilIdle();
}

/** Stages `label-1` to `label-3` in three pages, and waits for them. */
export const awaitLabels: Fulfilment = async job => {
  await job.step('charge', () => ({ total: 1250 }));
  await job.iterate('lines', 0, async (em, after) => {
    await job.stageBatch(em, 'labels', [printLabel.create({}, { id: `label-${after + 1}`, scope: job.scope })]);
    return after < 2 ? after + 1 : undefined;
  });
  await job.waitForBatch('labels', { timeout: '1d' });
};

/** Fails after three steps, and records those that really run. */
export function failAfterSteps(ran: string[]): Fulfilment {
  return async job => {
    for (const name of ['lines', 'charge:1', 'charge:2'] as const) {
      await job.step(name, () => void ran.push(name));
    }
    throw new PermanentError('out of stock');
  };
}
