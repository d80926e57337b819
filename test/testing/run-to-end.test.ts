import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, SnoozeError } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { DrainLimitError, JobBlockedError, testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { forEachDriver } from '../support/orm.ts';
import { step, useShop } from './shop.ts';

const hour = 3_600_000;
const flow = defineWorkflow<null>()({ name: 'flow', steps: ['nap', 'fan-out', 'parts'], signals: { approved: true } });
const part = defineJob<number>()({ name: 'part', limit: { rate: { max: 1, per: '1m' } }, retry: { base: '10s' } });

forEachDriver(driver => {
  const shop = useShop(driver);
  const start = async () => (await shop.jobs.submit(flow.create(null, { scope: 'acme' }))).job;
  const handleFlow = () =>
    shop.jobs.handler(flow, async job => {
      await job.sleep('nap', '1h');
      await job.transactionalStep('fan-out', em => job.stageBatch(em, 'parts', [part.create(1), part.create(2)]));
      const { succeeded } = await job.waitForBatch('parts', { timeout: '30d' });
      return `${succeeded} ${JSON.stringify(await job.waitForSignal('approved', { timeout: '1h' }))}`;
    });
  const failingOnce = () =>
    shop.jobs.handler(part, job => {
      if (job.attempt === 1) throw new Error('busy');
    });

  test.each([false, true])('a workflow runs through its waits and no further, with replay %s', async replay => {
    const before = shop.kit.clock.now.getTime();
    await shop.jobs.submit(step.create({ label: 'unrelated' }, { delay: '1d' }));

    const job = await shop.kit.runToEnd(await start(), {
      handlers: [handleFlow(), failingOnce(), shop.step()],
      replay,
    });

    expect(job).toMatchObject({ state: 'succeeded', resultRef: '2 null' });
    expect((shop.kit.clock.now.getTime() - before) / hour).toBeCloseTo(2.05, 1);
    expect(shop.ran).toEqual([]);
  });

  test("it works in the test's transaction", async () => {
    await shop.rolledBack(async em => {
      const { job } = await shop.jobs.stage(em, flow.create(null));
      const handlers = [handleFlow(), failingOnce()];

      expect(await shop.kit.runToEnd(job.id, { em, handlers })).toMatchObject({ resultRef: '2 null' });
    });
  });

  test('a job that awaits a failing parent is returned when it has finished', async () => {
    await shop.jobs.submit([
      step.create({ label: 'parent' }, { id: 'parent', notBefore: new Date('2200-01-01') }),
      step.create({ label: 'child' }, { id: 'child', after: [{ scope: '', id: 'parent' }] }),
    ]);
    const handlers = [shop.step(label => (label === 'child' ? Promise.reject(new Error('down')) : undefined))];

    expect(await shop.kit.runToEnd('child', { handlers })).toMatchObject({ failureReason: 'attempts_exhausted' });
  });

  test("a member without a handler throws, instead of the batch's timeout", async () => {
    const running = shop.kit.runToEnd(await start(), { handlers: [handleFlow()] });

    await expect(running).rejects.toThrow(/It waits for job .* has no handler for part@1/);
  });

  test('a pause throws, and an unrelated delayed job leaves the clock alone', async () => {
    const { now } = shop.kit.clock;
    await shop.jobs.submit(step.create({ label: 'unrelated' }, { delay: '1d', queue: 'other' }));
    await shop.jobs.queues.pause('default');

    const running = shop.kit.runToEnd(await start(), { handlers: [handleFlow(), shop.step()] });

    await expect(running).rejects.toThrow(/can't run to its end.*paused/);
    expect(shop.kit.clock.now).toEqual(now);
    await shop.jobs.queues.resume('default');
  });
});

function inMemory() {
  const jobs = new MemoryJobs({ logger: new Log() });
  return { jobs, kit: testJobs(jobs) };
}

test("another job's signal arrives before the timeout", async () => {
  const { jobs, kit } = inMemory();
  const handlers = [
    jobs.handler(flow, async job => {
      await job.waitForSignal('approved', { timeout: '3d' });
    }),
    jobs.handler(step, async () => void (await jobs.signal(flow, 'w', 'approved'))),
  ];
  const { job } = await jobs.submit(flow.create(null, { id: 'w' }));
  await jobs.submit(step.create({ label: 'approve' }, { delay: '1h' }));

  const { finishedAt } = await kit.runToEnd('w', { handlers });

  expect(finishedAt!.getTime() - job.createdAt.getTime()).toBe(hour);
});

test("neither a schedule nor a job that polls uses up a long sleep's limit", async () => {
  const { jobs, kit } = inMemory();
  const handlers = [
    jobs.handler(flow, job => job.sleep('nap', '30d')),
    jobs.handler(step, () => Promise.reject(new SnoozeError('1s'))),
    jobs.handler(part, () => {}),
  ];
  await jobs.recurring.upsert('tick', { cron: '* * * * *', job: part.create(1) });
  await jobs.submit([flow.create(null, { id: 'w' }), step.create({ label: 'poll' })]);

  expect(await kit.runToEnd('w', { handlers })).toMatchObject({ state: 'succeeded' });
});

test('a job that never ends reaches the limit', async () => {
  const { jobs, kit } = inMemory();
  const handlers = [jobs.handler(step, () => Promise.reject(new SnoozeError('1s')))];
  await jobs.submit(step.create({ label: 'poll' }, { id: 'a' }));

  await expect(kit.runToEnd('a', { handlers, limit: 5 })).rejects.toThrow(DrainLimitError);
});

test('a job that its success deletes is returned, and a missing one throws', async () => {
  const { jobs, kit } = inMemory();
  const handlers = [jobs.handler(step, () => {})];
  await jobs.submit(step.create({ label: 'a' }, { id: 'a', notBefore: new Date('2200-01-01'), keep: 'nothing' }));

  expect(await kit.runToEnd('a', { handlers })).toMatchObject({ state: 'succeeded' });
  await expect(kit.runToEnd('a', { handlers })).rejects.toThrow(JobBlockedError);
  await expect(kit.runToEnd(undefined as never, { handlers })).rejects.toMatchObject({ code: 'INVALID_OPTION' });
});
