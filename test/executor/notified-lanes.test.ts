import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { systemClock, type Micros } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { ClaimRequest } from '../../src/core/contracts/job-store.ts';
import { NotifiedLanes } from '../../src/executor/claims/poll-waiter.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { turns } from './support/latch.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });
const foreign = defineJob<object>()({ name: 'foreign' });

test('after thousands of commits since its last claim, an executor keeps only a flag, not every notification', () => {
  const told = new NotifiedLanes();
  told.take();

  for (let commit = 0; commit < 5000; commit++) {
    told.add([{ queue: 'default', name: 'work', version: '1', priority: 0, count: 1 }]);
  }

  expect(told.take()).toBe('anywhere');
});

test('one notification with very many lanes is kept as a flag, too', () => {
  const told = new NotifiedLanes();
  const lane = { queue: 'default', name: 'work', version: '1', count: 1 };
  told.take();

  told.add(Array.from({ length: 200_000 }, (_, priority) => ({ ...lane, priority })));

  expect(told.take()).toBe('anywhere');
});

forEachDriver(driver => {
  let world: World;
  let lanes: Array<ClaimRequest['lanes']>;
  let ran: string[];
  let setBackBy: number;
  let stoodStillAt: Micros | null;
  let answered: number;

  beforeEach(async () => {
    lanes = [];
    ran = [];
    setBackBy = 0;
    stoodStillAt = null;
    world = await World.open(driver, { clock: { now: () => stoodStillAt ?? systemClock.now() - setBackBy } });
    answered = 0;
    // Without a notification, the tests would wait a day for the next poll.
    const executor = world.executor(
      [world.jobs.handler(work, async job => void ran.push(job.id))],
      { pollInterval: '1d', queues: ['default', 'urgent'] },
      { claim: (call, request) => (lanes.push(request.lanes), call().finally(() => answered++)) },
    );
    await executor.start();
    // The executor sleeps once its first claim has returned; a notification before that causes a full poll.
    await until(() => answered === 1);
    await turns(50);
  });
  afterEach(() => world.close());

  test('a sleeping executor claims in-process commits from the notified lanes, without a poll query', async () => {
    await world.jobs.submit([work.create({}, { id: 'a' }), work.create({}, { id: 'b' })]);
    await until(() => ran.length === 2);
    await turns(200);

    const lane = { queue: 'default', name: 'work', version: '1', priority: 0, count: 2 };
    expect(lanes).toMatchObject([undefined, [lane]]);
  });

  test('jobs of several lanes start in priority order', async () => {
    await world.jobs.submit([
      work.create({}, { id: 'low', priority: -1 }),
      work.create({}, { id: 'high', priority: 5, queue: 'urgent' }),
      work.create({}, { id: 'normal' }),
    ]);
    await until(() => ran.length === 3);

    expect(ran).toEqual(['high', 'normal', 'low']);
    expect(lanes.at(-1)).toHaveLength(3);
  });

  test('a notification for a definition or queue that is not served causes no claim', async () => {
    await world.jobs.submit(foreign.create({}));
    await world.jobs.submit(work.create({}, { queue: 'elsewhere' }));
    await turns(200);

    expect(lanes).toEqual([undefined]);
  });

  test('a claim from notified lanes keeps the known next due time', async () => {
    stoodStillAt = systemClock.now();
    await world.jobs.submit(work.create({}, { id: 'later', notBefore: new Date(stoodStillAt / 1000 + 1000) }));
    await until(() => answered >= 2);
    await turns(50);
    await world.jobs.submit(work.create({}, { id: 'now' }));
    await until(() => ran.length === 1);
    expect(ran).toEqual(['now']);

    stoodStillAt = null;
    await until(() => ran.length === 2);
    expect(ran).toEqual(['now', 'later']);
  });

  test('after the clock was set back, the executor polls instead of sleeping until the old time', async () => {
    await world.jobs.submit([work.create({}), work.create({})]);
    await until(() => ran.length === 2);
    expect(lanes.at(-1)).toHaveLength(1);

    setBackBy = 3_600_000_000;
    lanes.length = 0;
    await world.jobs.submit([work.create({}), work.create({})]);
    await until(() => ran.length === 4);

    expect(lanes.length).toBeGreaterThan(0);
    expect(lanes[0]).toBeUndefined();
  });

  test('notified jobs of a queue with a concurrency limit all run, in order', async () => {
    await world.jobs.queues.limit('default', 1);

    await world.jobs.submit([work.create({}, { id: 'a' }), work.create({}, { id: 'b' })]);

    await until(() => ran.length === 2);
    expect(ran).toEqual(['a', 'b']);
  });
});
