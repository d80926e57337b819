import { expect, it } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { forEachStore } from './support.ts';

const flow = defineJob<null>()({
  name: 'flow',
  steps: ['a', 'b', 'c', 'pages', 'nap', 'batch'],
  signals: { go: true },
});
const member = defineJob<number>()({ name: 'member' });

forEachStore(world => {
  it('runs each kind of step once, across suspensions', async () => {
    const ran: unknown[] = [];
    let answers: unknown[] = [];
    const handlers = [
      world.jobs.handler(member, job => void ran.push(`member ${job.payload}`)),
      world.jobs.handler(flow, async job => {
        answers = [
          await job.step('a', () => ran.push('a')),
          await job.transactionalStep('b', async () => ran.push('b')),
          await job.sleep('nap', '1h'),
          await job.waitForSignal('go', { timeout: '1d' }),
          await job.iterate('pages', 0, async (em, page) => {
            await job.stageBatch(em, 'batch', [member.create(page, { priority: -page })]);
            return page < 1 ? page + 1 : undefined;
          }),
          await job.waitForBatch('batch', { timeout: '1d' }),
        ];
      }),
    ];
    await world.jobs.submit(flow.create(null, { id: 'j' }));

    expect(await world.drain(...handlers)).toEqual({ succeeded: 0, failed: 0, snoozed: 1 });
    world.clock.advance(3_600_000);
    expect(await world.drain(...handlers)).toEqual({ succeeded: 0, failed: 0, snoozed: 1 });
    await world.steps.signal({ scope: '', id: 'j' }, { definition: 'flow', name: 'go', value: '7' });
    expect(await world.drain(...handlers)).toEqual({ succeeded: 3, failed: 0, snoozed: 1 });

    expect(ran.sort()).toEqual(['a', 'b', 'member 0', 'member 1']);
    const counts = { total: 2, succeeded: 2, failed: 0, cancelled: 0, pending: 0 };
    expect(answers).toEqual([1, 2, undefined, { value: 7 }, 1, counts]);
  });
});
