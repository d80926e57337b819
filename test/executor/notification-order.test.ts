import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { turns } from './support/latch.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

forEachDriver(driver => {
  let world: World;
  let ran: string[];
  let isLosingNotifications: boolean;

  beforeEach(async () => {
    let answered = 0;
    [ran, isLosingNotifications] = [[], false];
    world = await World.open(driver);
    const executor = world.executor(
      [world.jobs.handler(work, async job => void ran.push(job.id))],
      { pollInterval: '1d', concurrency: 1 },
      {
        claim: call => call().finally(() => answered++),
        subscribe: (_, listener) =>
          world.jobs.store.subscribe(hint => hint.kind === 'due' && !isLosingNotifications && listener(hint)),
      },
    );
    await executor.start();
    await until(() => answered === 1);
    await turns(50);
  });
  afterEach(() => world.close());

  test.each([
    ['has a higher priority', { priority: 5 }],
    ['was due earlier', { notBefore: new Date('2020-01-01') }],
  ])('a notified job does not take the last slot from an unannounced job that %s', async (_, options) => {
    isLosingNotifications = true;
    await world.jobs.submit(work.create({}, { id: 'unannounced', ...options }));
    isLosingNotifications = false;

    await world.jobs.submit(work.create({}, { id: 'notified' }));

    await until(() => ran.length === 2);
    expect(ran).toEqual(['unannounced', 'notified']);
  });
});
