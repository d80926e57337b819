import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, PermanentError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { aDay, fail } from './flow.ts';
import { forEachStore } from './support.ts';

const double = defineWorkflow<number, number>()({ name: 'double', result: true, steps: ['double'] });

forEachStore(world => {
  const doubling = (seen: number[]) =>
    world.jobs.handler(double, job => job.step('double', () => (seen.push(job.payload), job.payload * 2)));

  test('a workflow owns a batch of workflows, waits for a signal and has a result', async () => {
    const owner = defineWorkflow.withDefaults({ queue: 'owners' })<null, unknown>()({
      name: 'owner',
      result: true,
      steps: ['split', 'members'],
      signals: { go: true },
    });
    const owning = world.jobs.handler(owner, async job => {
      await job.transactionalStep('split', em => job.stageBatch(em, 'members', [double.create(2, { id: 'm' })]));
      return [(await job.waitForBatch('members', aDay)).succeeded, await job.waitForSignal('go', aDay)];
    });
    await world.jobs.submit(owner.create(null, { id: 'o' }));

    await world.drain(owning, doubling([]));
    await world.jobs.signal(owner, 'o', 'go', 'ann');
    await world.drain(owning);

    expect(await world.jobs.get(double, 'm')).toMatchObject({ result: 4 });
    expect(await world.jobs.get(owner, 'o')).toMatchObject({ queue: 'owners', result: [1, { value: 'ann' }] });
  });

  test('a workflow has a failure job, and is one', async () => {
    const plain = defineJob<number>()({ name: 'plain', onFailure: double });
    const notify = defineJob<number>()({ name: 'notify' });
    const doomed = defineWorkflow<number>()({ name: 'doomed', steps: ['a'], onFailure: notify });
    const seen: number[] = [];
    await world.jobs.submit([plain.create(1), doomed.create(2)]);

    await world.drain(
      world.jobs.handler(plain, () => fail(new PermanentError('no'))),
      world.jobs.handler(doomed, job => job.step('a', () => fail(new PermanentError('no')))),
      world.jobs.handler(notify, job => void seen.push(job.payload)),
      doubling(seen),
    );

    expect(seen.toSorted((a, b) => a - b)).toEqual([1, 2]);
  });

  test('a schedule starts a workflow', async () => {
    const kit = testJobs(world.jobs);
    const seen: number[] = [];
    await world.jobs.recurring.upsert('hourly', { every: '1h', job: double.create(3) });

    kit.clock.advance('1h');
    await kit.drain({ handlers: [doubling(seen)] });
    await world.jobs.recurring.remove('hourly');

    expect(seen).toEqual([3]);
  });

  test('a rate limit holds a workflow back', async () => {
    const limited = defineWorkflow<null>()({ name: 'limited', steps: ['a'], limit: { rate: { max: 1, per: '1h' } } });
    await world.jobs.submit([limited.create(null), limited.create(null)]);

    const result = await world.drain(world.jobs.handler(limited, job => job.step('a', () => {})));

    expect(result).toMatchObject({ succeeded: 1, failed: 0 });
  });
});
