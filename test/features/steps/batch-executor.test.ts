import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError } from '../../../src/index.ts';
import { forEachStore } from './support.ts';

const member = defineJob<number>()({ name: 'label.print' });
const owner = defineWorkflow<null>()({ name: 'order.ship', steps: ['stage', 'labels'] });

forEachStore(world => {
  test('without polling, a batch takes two attempts of its owner, however its members commit', async () => {
    const { jobs } = world;
    const answers: unknown[] = [];
    await jobs.submit(owner.create(null, { id: 'order' }));

    await world.start(
      [
        jobs.handler(owner, async job => {
          await job.transactionalStep('stage', async em => {
            const members = Array.from({ length: 120 }, (_, index) => member.create(index));
            await job.stageBatch(em, 'labels', members);
          });
          answers.push([job.attempt, await job.waitForBatch('labels', { timeout: '1d' })]);
        }),
        jobs.handler(member, async job => {
          await world.settled('order', 1);
          if (job.payload === 0) throw new PermanentError('out of paper');
          if (job.payload % 20 === 19) await job.transactional(async () => {});
        }),
      ],
      { concurrency: 8 },
    );
    await world.settled('order', 2);

    expect(answers).toEqual([[2, { total: 120, succeeded: 119, failed: 1, cancelled: 0, pending: 0 }]]);
  });
});
