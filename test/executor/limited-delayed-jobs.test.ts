import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { systemClock, type Micros } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch, turns } from './support/latch.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

forEachDriver(driver => {
  let world: World;
  let stoodStillAt: Micros | null;

  beforeEach(async () => {
    stoodStillAt = systemClock.now();
    world = await World.open(driver, { clock: { now: () => stoodStillAt ?? systemClock.now() } });
  });
  afterEach(() => world.close());

  test('a delayed job starts on time although its queue was at its concurrency limit at the last poll', async () => {
    const ran: string[] = [];
    const mayEnd = latch();
    let emptyClaims = 0;
    await world.jobs.queues.limit('default', 1);
    await world.jobs.submit([work.create({}, { id: 'first' }), work.create({}, { id: 'later', notBefore: inMs(100) })]);
    const executor = world.executor(
      [world.jobs.handler(work, async job => (ran.push(job.id), mayEnd.opened))],
      { pollInterval: '1d' },
      {
        claim: async call => {
          const answer = await call();
          emptyClaims += answer.attempts.length === 0 ? 1 : 0;
          return answer;
        },
        subscribe: () => async () => {},
      },
    );
    await executor.start();
    await until(() => emptyClaims > 0);
    await turns(50);

    mayEnd.open();
    stoodStillAt = null;

    await until(() => ran.length === 2);
    expect(ran).toEqual(['first', 'later']);
  });

  function inMs(ms: number): Date {
    return new Date(stoodStillAt! / 1000 + ms);
  }
});
