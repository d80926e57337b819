import type { EntityManager } from '@mikro-orm/postgresql';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { RunningJob } from '../../src/core/attempts/handler.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aborted, latch } from './support/latch.ts';
import { ManualClock } from './support/manual-clock.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

const hasty = defineJob<object>()({ name: 'hasty', timeout: '20ms' });
/** Long enough to reach the place where the handler hangs, also on a loaded machine. */
const unhurried = defineJob<object>()({ name: 'unhurried', timeout: '4s' });
const endless = defineJob<object>()({ name: 'endless' });
const healthy = defineJob<object>()({ name: 'healthy' });

type Job = RunningJob<object, EntityManager>;

const never = () => new Promise<void>(() => {});
const write = (em: EntityManager, id: string) => em.insert(Note, { id, text: '' });
const many = <T>(count: number, make: (id: string) => T) => Array.from({ length: count }, (_, n) => make(`job-${n}`));
const outcomeOf = (call: Promise<unknown>) => call.then(() => 'done', () => 'refused'); // prettier-ignore

forEachDriver(driver => {
  let world: World;
  let clock: ManualClock;
  beforeEach(async () => void (world = await World.open(driver, { clock: (clock = new ManualClock()) })));
  afterEach(() => world.close());

  const reaches = (id: string, state: string) => until(async () => (await world.job(id)).state === state);
  const problems = async () => {
    const [executor] = await world.jobs.admin.executors();
    return executor?.problems?.map(({ code }) => code) ?? [];
  };

  describe('a handler that hangs past its timeout', () => {
    test('is abandoned after `abortGrace`: its job fails, and its slot runs other jobs', async () => {
      await world.jobs.submit(many(5, id => hasty.create({}, { id, priority: 1 })));
      await world.jobs.submit(healthy.create({}, { id: 'healthy' }));
      const handlers = [world.jobs.handler(hasty, never), world.jobs.handler(healthy, () => {})];
      const executor = world.executor(handlers, { concurrency: 2, abortGrace: 10, drainTimeout: '5m' });

      await executor.start();
      await reaches('healthy', 'succeeded');
      await executor.stop();

      for (const job of await Promise.all(many(5, id => world.job(id)))) {
        expect(job).toMatchObject({ state: 'failed', failureReason: 'timeout', attemptCount: 1 });
      }
      expect(world.log.troubles).toEqual(many(5, () => 'handler_abandoned'));
      expect(world.log.of('handler_abandoned')[0]).toMatchObject({ level: 'error', id: 'job-0', name: 'hasty' });
    });

    test('is abandoned in middleware too', async () => {
      await world.jobs.submit(hasty.create({}, { id: 'a' }));
      const handlers = [world.jobs.handler(hasty, () => {})];
      const executor = world.jobs.executor({ handlers, middleware: [never], abortGrace: 10 });

      await executor.start();
      await reaches('a', 'failed');
      await executor.stop();

      expect((await world.job('a')).failureReason).toBe('timeout');
    });

    test('cannot change its job when it resumes', async () => {
      const [resume, ended] = [latch(), latch<string[]>()];
      await world.jobs.submit(hasty.create({}, { id: 'a' }));
      const run = async (job: Job) => {
        await resume.opened;
        job.progress(50);
        const calls = [
          job.transactional(async em => void (await write(em, 'late'))),
          job.once('k', { ttl: '1h' }, never),
        ];
        ended.open(await Promise.all(calls.map(outcomeOf)));
        return 'late';
      };
      await world.executor([world.jobs.handler(hasty, run)], { abortGrace: 10 }).start();
      await reaches('a', 'failed');

      resume.open();

      expect(await ended.opened).toEqual(['refused', 'refused']);
      expect(await world.log.until('abandoned_handler_ended')).toMatchObject({ id: 'a', ending: 'returned' });
      expect(await world.job('a')).toMatchObject({ state: 'failed', progress: 0, resultRef: null });
      expect(await world.notes()).toEqual([]);
    });

    test('frees its slot if it hangs after `job.transactional()` has completed the job', async () => {
      await world.jobs.submit([unhurried.create({}, { id: 'a', priority: 1 }), healthy.create({}, { id: 'healthy' })]);
      const handlers = [
        world.jobs.handler(unhurried, job => job.transactional(async () => {}).then(never)),
        world.jobs.handler(healthy, () => {}),
      ];

      await world.executor(handlers, { concurrency: 1, abortGrace: 10 }).start();
      await reaches('healthy', 'succeeded');

      expect((await world.job('a')).state).toBe('succeeded');
      expect(world.log.troubles).toEqual(['handler_abandoned']);
    });

    type Work = (em: EntityManager) => Promise<void>;
    const transactions: Array<[title: string, open: (job: Job, work: Work) => Promise<void>]> = [
      ['`job.transactional()`', (job, work) => job.transactional(work)],
      ['a savepoint of it', (job, work) => job.transactional(em => em.transactional(work))],
      ['one that begins after the timeout', (job, work) => aborted(job.signal).catch(() => job.transactional(work))],
      ['`em.transactional()`', (job, work) => job.em.transactional(work)],
      ['`em.begin()`', ({ em }, work) => em.begin().then(() => work(em)).then(() => em.commit())],
    ]; // prettier-ignore

    test.each(transactions)('loses its transaction and its connection in %s', async (_, open) => {
      const [resume, ended] = [latch(), latch<string>()];
      const late: string[] = [];
      await world.jobs.submit(hasty.create({}, { id: 'a', timeout: 300 }));
      const work: Work = async em => {
        await write(em, 'contested');
        await resume.opened;
        late.push(await outcomeOf(write(em, 'late')));
      };
      const run = async (job: Job) => ended.open(await outcomeOf(open(job, work)));
      await world.executor([world.jobs.handler(hasty, run)], { abortGrace: 200 }).start();
      await reaches('a', 'failed');

      await write(world.orm.em.fork(), 'contested');
      resume.open();

      expect(await ended.opened).toBe('refused');
      expect(late).not.toContain('done');
      expect(await world.notes()).toEqual(['contested']);
    });

    test('keeps no connection that it was still waiting for', async () => {
      const small = await World.open(driver, driver === 'sqlite' ? {} : { pool: { min: 0, max: 1 } });
      await small.jobs.submit(many(3, id => hasty.create({}, { id, timeout: 200 })));
      const handler = small.jobs.handler(hasty, job => job.transactional(never));

      await small.executor([handler], { concurrency: 3, abortGrace: 10 }).start();
      await until(() => small.log.of('attempt_settled').length === 3);

      expect(await small.job('job-2')).toMatchObject({ state: 'failed', failureReason: 'timeout' });
      await small.close();
    });

    // MikroORM 7 cancels the statement at the timeout already.
    if (driver === 'postgresql' && mikroOrmMajor === 6) {
      test('has the statement of its transaction cancelled', async () => {
        await world.jobs.submit(unhurried.create({}, { id: 'a' }));
        const work: Work = async em => {
          await write(em, 'contested');
          await em.execute('select pg_sleep(3600)');
        };

        await world
          .executor([world.jobs.handler(unhurried, job => job.transactional(work))], { abortGrace: 10 })
          .start();
        await reaches('a', 'failed');
        await write(world.orm.em.fork(), 'contested');

        expect(await world.notes()).toEqual(['contested']);
      });
    }

    if (driver === 'postgresql') {
      const sleep = (em: EntityManager) => em.execute('select pg_sleep(3600)');
      const statements: Array<[title: string, send: (job: Job) => Promise<unknown>]> = [
        ['outside a transaction', ({ em }) => sleep(em)],
        ['in its own transaction', ({ em }) => em.transactional(sleep)],
        ['that follows a cancelled one', ({ em }) => sleep(em).catch(() => sleep(em))],
        ['that still waits for a connection', ({ em }) => Promise.all([sleep(em), sleep(em)])],
      ];

      test.each(statements)('loses the connection of a statement %s', async (_, send) => {
        const small = await World.open(driver, { pool: { min: 0, max: 1 } });
        await small.jobs.submit(hasty.create({}, { id: 'a', priority: 1, timeout: 200 }));
        await small.jobs.submit(healthy.create({}, { id: 'healthy' }));
        const handlers = [
          small.jobs.handler(hasty, async job => void (await send(job))),
          small.jobs.handler(healthy, async ({ em }) => void (await write(em, 'healthy'))),
        ];

        await small.executor(handlers, { concurrency: 1, abortGrace: 10 }).start();
        await small.log.until('abandoned_handler_ended');
        await until(async () => (await small.job('healthy')).state === 'succeeded');

        expect(await small.job('a')).toMatchObject({ state: 'failed', failureReason: 'timeout' });
        expect(await small.notes()).toEqual(['healthy']);
        await small.close();
      });

      test('does not affect code that inherits its async context and runs after it has ended', async () => {
        const [resume, later, ended] = [latch(), latch(), latch<string>()];
        await world.jobs.submit(hasty.create({}, { id: 'a' }));
        const run = () => {
          const slow = () => world.orm.em.fork().execute('select pg_sleep(1.5)');
          void outcomeOf(later.opened.then(slow)).then(ended.open);
          return resume.opened;
        };
        await world.executor([world.jobs.handler(hasty, run)], { abortGrace: 10 }).start();
        await reaches('a', 'failed');

        resume.open();
        await world.log.until('abandoned_handler_ended');
        later.open();

        expect(await ended.opened).toBe('done');
      });
    }

    test('suspends only its own definition when 100 hang, until they end', async () => {
      const resume = latch();
      await world.jobs.submit(many(110, id => hasty.create({}, { id, priority: 1 })));
      await world.jobs.submit([hasty.create({}, { id: 'last' }), healthy.create({}, { id: 'healthy', priority: -1 })]);
      const handlers = [world.jobs.handler(hasty, () => resume.opened), world.jobs.handler(healthy, () => {})];

      await world.executor(handlers, { abortGrace: 1 }).start();
      await reaches('healthy', 'succeeded');
      await until(async () => (await problems()).includes('definition_suspended'));

      expect(world.log.of('definition_suspended')).toMatchObject([{ level: 'error', name: 'hasty', abandoned: 100 }]);
      expect((await world.job('last')).state).toBe('queued');
      expect((await world.jobs.scope('').whyWaiting('last')).text).toContain('claims no jobs of hasty@1');

      resume.open();
      await until(async () => (await world.job('last')).finishedAt !== null);
      await until(async () => (await problems()).length === 0);
    });
  });

  describe('a handler that ignores a cancel', () => {
    test('is waited for, and reported until it ends', async () => {
      const [told, resume] = [latch(), latch()];
      await world.jobs.submit(endless.create({}, { id: 'a' }));
      const run = (job: Job) => aborted(job.signal).catch(() => (told.open(), resume.opened));
      await world.executor([world.jobs.handler(endless, run)], { progressInterval: 10, renewEvery: 10 }).start();
      await reaches('a', 'running');

      await world.jobs.scope('').cancel('a');
      await told.opened;
      await until(async () => (clock.advance(1000), (await problems()).includes('cancel_ignored')));

      expect(world.log.of('cancel_ignored')).toMatchObject([{ level: 'warn', id: 'a', name: 'endless' }]);
      expect(await world.jobs.scope('').whyWaiting('a')).toMatchObject({
        state: 'running',
        cancelRequestedAt: expect.any(Date),
        text: expect.stringContaining("its handler hasn't ended"),
      });

      resume.open();
      await reaches('a', 'cancelled');
      await until(async () => (await problems()).length === 0);
    });

    test('is still abandoned after its timeout', async () => {
      await world.jobs.submit(unhurried.create({}, { id: 'a' }));
      const run = async () => {
        await world.jobs.scope('').cancel('a');
        await never();
      };

      await world.executor([world.jobs.handler(unhurried, run)], { abortGrace: 10 }).start();
      await reaches('a', 'cancelled');

      expect(world.log.of('handler_abandoned')).toHaveLength(1);
    });
  });

  describe('an executor whose slots are all occupied', () => {
    const options = { concurrency: 2, progressInterval: 10, pollInterval: 10 };

    test('reports the stall after a minute once jobs are due, and until a slot is free', async () => {
      const [resume, looked] = [latch(), latch()];
      await world.jobs.submit(many(2, id => endless.create({}, { id })));
      const executor = world.executor([world.jobs.handler(endless, () => resume.opened)], options, {
        claim: (call, { limit }) => call().finally(() => limit === 0 && looked.open()),
      });
      await executor.start();
      await reaches('job-1', 'running');

      clock.advance(60_000);
      await looked.opened;
      await world.jobs.submit([endless.create({}, { id: 'first' }), endless.create({}, { id: 'second' })]);
      expect(world.log.troubles).toEqual([]);
      await until(async () => (clock.advance(10), (await problems()).includes('slots_stalled')));

      expect(world.log.of('slots_stalled')).toMatchObject([
        { level: 'warn', jobs: [{ id: 'job-0' }, { id: 'job-1' }] },
      ]);
      expect(await world.jobs.scope('').whyWaiting('second')).toMatchObject({
        reason: 'executors_busy',
        problems: [{ code: 'slots_stalled' }],
      });

      resume.open();
      await until(async () => (await problems()).length === 0);
    });

    test('logs the stall even if its poll for due jobs gets no connection', async () => {
      const [resume, looking] = [latch(), latch()];
      await world.jobs.submit(many(2, id => endless.create({}, { id })));
      const executor = world.executor([world.jobs.handler(endless, () => resume.opened)], options, {
        claim: (call, { limit }) => (limit === 0 ? (looking.open(), resume.opened.then(call)) : call()),
      });
      await executor.start();
      await reaches('job-1', 'running');

      clock.advance(60_000);
      await looking.opened;
      clock.advance(5000);

      expect(await world.log.until('slots_stalled')).toMatchObject({ level: 'warn' });
      resume.open();
    });

    test('logs the stall but reports no problem while every handler is within its timeout', async () => {
      const [resume, reported] = [latch(), [] as unknown[]];
      await world.jobs.submit(many(3, id => endless.create({}, { id, timeout: '1h' })));
      const executor = world.executor([world.jobs.handler(endless, () => resume.opened)], options, {
        updateExecutor: (call, _, metadata) => (reported.push(metadata), call()),
      });
      await executor.start();
      await reaches('job-1', 'running');

      clock.advance(60_000);
      await world.log.until('slots_stalled');

      expect((await world.jobs.health()).status).toBe('ok');
      expect(reported).toEqual([]);
      resume.open();
    });

    test('is not stalled while a handler reports progress', async () => {
      const [began, resume] = [latch<Job>(), latch()];
      await world.jobs.submit(many(3, id => endless.create({}, { id })));
      await world.executor([world.jobs.handler(endless, job => (began.open(job), resume.opened))], options).start();
      const job = await began.opened;

      for (const percent of [10, 20, 30, 40]) {
        job.progress(percent);
        clock.advance(25_000);
        await until(async () => (await world.job(job.id)).progress === percent);
      }
      resume.open();

      expect(world.log.of('slots_stalled')).toEqual([]);
    });
  });
});
