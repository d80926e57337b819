import type { EntityManager } from '@mikro-orm/postgresql';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { systemClock, type Clock } from '../../../src/core/basics/clock.ts';
import type { ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { Jobs } from '../../../src/jobs.ts';
import { turns } from '../../executor/support/latch.ts';
import { World } from '../../executor/support/world.ts';
import { drivers } from '../../support/orm.ts';
import { eventually } from './support/wait.ts';

const work = defineJob<object>()({ name: 'work' });
const foreign = defineJob<object>()({ name: 'foreign' });
const flaky = defineJob<object>()({ name: 'flaky', maxAttempts: 2, retry: { base: '10ms' } });
const parent = foreign.create({});
const queue = String.raw`it's "?" \ ü`;

describe.each(drivers.filter(driver => driver === 'postgresql'))('on %s, an idle executor', driver => {
  let world: World;
  let elsewhere: World;
  let claims: Array<ClaimRequest['lanes']>;
  let answered: number;
  let hints: string[];
  let ran: string[];
  let beforeClaim: () => Promise<unknown>;

  beforeEach(async () => {
    [claims, answered, hints, ran, beforeClaim] = [[], 0, [], [], async () => {}];
    world = await World.open(driver);
    elsewhere = await world.another();
    const { store } = new Jobs({ orm: world.orm, logger: world.log });
    const executor = world.executor(
      [world.jobs.handler(work, async job => void ran.push(job.id))],
      { pollInterval: '1d', queues: [queue] },
      {
        subscribe: (_, listener) => store.subscribe(hint => (hints.push(hint.kind), listener(hint))),
        claim: async (call, request) => {
          claims.push(request.lanes);
          await beforeClaim();
          return call().finally(() => answered++);
        },
      },
    );
    await executor.start();
    await eventually(() => hints.includes('missed'));
    await rested();
    [claims, answered, hints] = [[], 0, []];
  });
  afterEach(async () => {
    await elsewhere.orm.close();
    await world.close();
  });

  test('starts a job that another process has staged with one claim and no poll query', async () => {
    const jobs = producer();

    await elsewhere.orm.em.fork().transactional(em => jobs.stage(em as never, work.create({}, { id: 'a', queue })));
    await eventually(() => ran.length === 1);
    await rested();

    expect(claims).toMatchObject([[{ queue, name: 'work', count: 1, since: expect.any(Number) }]]);
  });

  test.each([
    ['another definition', foreign.create({}, { queue })],
    ['another queue', work.create({})],
    ['another queue that is due later', work.create({}, { delay: '1h' })],
  ])('sends no claim for a job of %s', async (_, job) => {
    await producer().submit(job);
    await eventually(() => hints.length === 1);
    await rested();

    expect(claims).toEqual([]);
  });

  test.each<[string, (jobs: Jobs<EntityManager>) => Promise<unknown>]>([
    ['retry', jobs => jobs.submit(flaky.create({}))],
    ['dependent job', jobs => jobs.submit([parent, flaky.create({}, { after: [parent] })])],
    [
      'recurring job',
      async jobs => {
        await jobs.recurring.upsert('yearly', { cron: '0 0 1 1 *', job: flaky.create({}) });
        await jobs.recurring.runNow('yearly');
      },
    ],
  ])('sends no claim for a %s of another definition', async (_, enqueue) => {
    const jobs = producer();
    let attempts = 0;
    const handlers = [
      jobs.handler(foreign, async () => {}),
      jobs.handler(flaky, async () => {
        if (++attempts === 1) throw new Error('The first attempt fails');
      }),
    ];
    const other = jobs.executor({ handlers, pollInterval: '1d' });
    await other.start();

    await enqueue(jobs);
    await eventually(() => attempts === 2).finally(() => other.stop());
    // Notifications arrive in order, so this job's is the last.
    await jobs.submit(work.create({}, { queue }));
    await eventually(() => ran.length === 1);

    expect(claims).toMatchObject([[{ name: 'work' }]]);
  });

  test('starts a job from a process whose clock is ahead as soon as it is due', async () => {
    await producer({ now: () => systemClock.now() + 300_000 }).submit(work.create({}, { queue }));

    await eventually(() => ran.length === 1);
    expect(world.log.troubles).toEqual([]);
  });

  test('starts a notified job that another transaction had locked', async () => {
    const locker = elsewhere.orm.em.fork();
    await locker.begin();
    beforeClaim = () => (answered === 0 ? locker.execute('select id from durable_job for update') : Promise.resolve());

    await producer().submit(work.create({}, { queue }));
    await eventually(() => answered > 0);
    await locker.rollback();

    await eventually(() => ran.length === 1);
  });

  test('starts the notified jobs of a paused queue when it is resumed', async () => {
    const jobs = producer();
    await jobs.queues.pause(queue);
    await eventually(() => answered === 1);
    await jobs.submit(work.create({}, { queue }));
    await eventually(() => answered >= 2);
    expect(ran).toEqual([]);

    await jobs.queues.resume(queue);

    await eventually(() => ran.length === 1);
  });

  function producer(clock: Clock = systemClock): Jobs<EntityManager> {
    return new Jobs({ orm: elsewhere.orm, clock, logger: world.log });
  }

  async function rested(): Promise<void> {
    do {
      await eventually(() => answered === claims.length);
      await turns(50);
    } while (answered < claims.length);
  }
});
