import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch, turns } from './support/latch.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  const submit = (count: number) => world.jobs.submit(Array.from({ length: count }, () => work.create({})));

  test.each([
    { concurrency: 7, count: 200 },
    { concurrency: 1200, count: 4000 },
  ])('with $concurrency slots, an executor claims no more jobs than it has free slots', async options => {
    const { concurrency, count } = options;
    const full = latch();
    const asked: number[] = [];
    let [held, most, ended] = [0, 0, 0];
    await submit(count);
    const executor = world.executor(
      [
        world.jobs.handler(work, async () => {
          if (held >= concurrency) full.open();
          await full.opened;
          await turns(ended % 5);
          held--;
          ended++;
        }),
      ],
      { concurrency, pollInterval: '5m' },
      {
        claim: async (call, { limit }) => {
          asked.push(limit);
          most = Math.max(most, held + limit);
          const answer = await call();
          held += answer.attempts.length;
          return answer;
        },
      },
    );

    await executor.start();
    await until(() => ended === count);
    await executor.stop();

    expect(most).toBe(concurrency);
    expect(Math.max(...asked)).toBe(Math.min(concurrency, 500));
  });

  test.each([
    { concurrency: 10, most: 200 },
    { concurrency: 150, most: 300 },
  ])('with $most pending outcomes, an executor with $concurrency slots starts no more jobs', async options => {
    const { concurrency, most } = options;
    const gate = latch();
    let ended = 0;
    await submit(most + concurrency);
    const executor = world.executor(
      [world.jobs.handler(work, async () => void ended++)],
      { concurrency, pollInterval: '5m' },
      { settle: call => gate.opened.then(call) },
    );

    await executor.start();
    await until(() => ended >= most);
    await turns(200);
    expect(ended).toBe(most);
    gate.open();
    await until(() => ended === most + concurrency);
  });

  test('when more jobs are due than one claim takes, the next claim is sent before the handlers start', async () => {
    const order: string[] = [];
    await submit(1000);
    const executor = world.executor(
      [world.jobs.handler(work, async () => void order.push('handler'))],
      { concurrency: 1000 },
      { claim: call => (order.push('claim'), call()) },
    );

    await executor.start();
    await until(() => order.length > 1000);

    expect(order.slice(0, 3)).toEqual(['claim', 'claim', 'handler']);
  });

  test('a job committed while a prefetching claim is in flight is not missed', async () => {
    const ran: string[] = [];
    let claims = 0;
    await submit(500);
    const executor = world.executor(
      [world.jobs.handler(work, async job => void ran.push(job.id))],
      { concurrency: 1000, pollInterval: '5m' },
      {
        claim: async call => {
          const answer = await call();
          if (++claims === 2) {
            await world.jobs.submit(work.create({}, { id: 'late' }));
            await until(() => ran.length === 500);
          }
          return answer;
        },
      },
    );

    await executor.start();
    await until(() => ran.includes('late'));
  });

  test('a stop during a prefetching claim releases its jobs and all others that have not started', async () => {
    let [claims, calls] = [0, 0];
    const stopped = latch();
    await submit(1000);
    const executor = world.executor(
      [world.jobs.handler(work, async () => void calls++)],
      { concurrency: 1000 },
      {
        claim: call => {
          if (++claims === 2) void executor.stop().then(stopped.open);
          return call();
        },
      },
    );

    await executor.start();
    await stopped.opened;

    expect([claims, calls]).toEqual([2, 0]);
    expect((await world.jobs.admin.counts()).byState).toMatchObject({ queued: 1000, running: 0 });
  });
});
