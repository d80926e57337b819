import type { EntityManager } from '@mikro-orm/postgresql';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { RunningJob } from '../../src/core/attempts/handler.ts';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import { forEachDriver, mikroOrmMajor } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aborted, latch, type Latch } from './support/latch.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

const long = defineJob<object>()({ name: 'long' });
const hasty = defineJob<object>()({ name: 'hasty', timeout: '50ms' });
/** Long enough for its statement to show up in the server, even on a loaded machine. */
const unhurried = defineJob<object>()({ name: 'unhurried', timeout: '5s' });

type Job = RunningJob<object, EntityManager>;

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { file: true })));
  afterEach(() => world.close());

  const write = (em: EntityManager) => em.insert(Note, { id: 'n', text: '' });

  test('a transaction that is running at the timeout commits nothing, and the job times out', async () => {
    const ended = latch();
    let rejection: unknown;
    await world.jobs.submit(hasty.create({}, { id: 'a' }));
    const executor = world.executor([
      world.jobs.handler(hasty, async job => {
        const work = async (em: EntityManager) => {
          await write(em);
          await aborted(job.signal).catch(() => {});
        };
        await job.transactional(work).catch(error => (rejection = [error === job.signal.reason, error.why]));
        ended.open();
      }),
    ]);
    await executor.start();
    await ended.opened;
    await executor.stop();

    expect(rejection).toEqual([true, 'timed_out']);
    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'timeout', resultRef: null });
    expect(await world.notes()).toEqual([]);
    expect(world.log.troubles).toEqual([]);
  });

  test('a transaction that is running when the drain ends can finish in the grace period and complete the job', async () => {
    const [began, ended] = [latch(), latch()];
    let why: unknown;
    await world.jobs.submit(long.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(long, async job => {
          await job.transactional(async em => {
            began.open();
            await aborted(job.signal).catch(error => (why = error.why));
            await write(em);
          });
          ended.open();
        }),
      ],
      { drainTimeout: 10, abortGrace: '5m' },
    );
    await executor.start();
    await began.opened;
    await executor.stop();

    expect(why).toBe('stopped');
    expect((await world.job('a')).state).toBe('succeeded');
    expect(await world.notes()).toEqual(['n']);
  });
});

forEachDriver(driver => {
  // MikroORM 6 lets a statement end by itself; those of SQLite can't be interrupted.
  if (driver !== 'postgresql' || mikroOrmMajor === 6) {
    return;
  }

  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  const sleeping = `select count(*)::int as count from pg_stat_activity where query like 'select pg_sleep%' and datname = current_database()
    and state = 'active'`;
  const sleepers = async () => (await world.orm.em.fork().execute<[{ count: number }]>(sleeping))[0].count;
  const insertAndSleep = async (em: EntityManager) => {
    await em.insert(Note, { id: 'n', text: '' });
    // Longer than any test may take: only a cancelled one ends.
    await em.execute('select pg_sleep(3600)');
  };

  /** Runs one job whose transaction sleeps in the database, and aborts it during that statement. */
  async function cutShort(
    run: (job: Job) => Promise<string | void>,
    cut: (executor: { stop(): Promise<void> }) => unknown,
    { definition = long as typeof long | typeof unhurried, options = {}, ended = latch() as Latch } = {},
  ) {
    await world.jobs.submit(definition.create({}, { id: 'a' }));
    const executor = world.executor(
      [world.jobs.handler(definition, job => run(job).finally(() => ended.open()))],
      options,
    );
    await executor.start();
    await until(async () => (await sleepers()) === 1);

    await cut(executor);
    await ended.opened;
    await executor.stop();
    await until(async () => (await sleepers()) === 0);
  }

  test("a cancel aborts the transaction's running statement and rolls back", async () => {
    let rejection: unknown;
    await cutShort(
      async job => {
        await job.transactional(insertAndSleep).catch(error => {
          rejection = [error === job.signal.reason, error.why];
          throw error;
        });
      },
      () => world.jobs.scope('').cancel('a', { reason: 'withdrawn' }),
    );

    expect(rejection).toEqual([true, 'cancelled']);
    expect(await world.job('a')).toMatchObject({ state: 'cancelled', resultRef: null });
    expect((await world.job('a')).lastError).not.toContain('canceling statement');
    expect(await world.notes()).toEqual([]);
  });

  test('a cancel rejects the running, queued and later statements with its reason', async () => {
    let reasons: unknown;
    const work = async (em: EntityManager) => {
      const sleep = () => em.execute('select pg_sleep(3600)').catch(error => error.why);
      reasons = [...(await Promise.all([sleep(), sleep()])), await sleep()];
    };

    await cutShort(
      job => job.transactional(work),
      () => world.jobs.scope('').cancel('a'),
    );

    expect(reasons).toEqual(['cancelled', 'cancelled', 'cancelled']);
    expect((await world.job('a')).state).toBe('cancelled');
  });

  test('a cancel aborts a statement in a savepoint', async () => {
    await cutShort(
      job => job.transactional(em => em.transactional(insertAndSleep)),
      () => world.jobs.scope('').cancel('a'),
    );

    expect((await world.job('a')).state).toBe('cancelled');
    expect(await world.notes()).toEqual([]);
  });

  test('a timeout aborts the running statement, and the connection stays usable', async () => {
    let afterwards: unknown;
    await cutShort(
      async job => {
        const rejected = await job.transactional(insertAndSleep).catch(error => error.why);
        afterwards = [rejected, await job.em.execute('select 1 as one')];
      },
      () => {},
      { definition: unhurried },
    );

    expect(afterwards).toEqual(['timed_out', [{ one: 1 }]]);
    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'timeout' });
    expect((await world.job('a')).lastError).toContain('its time is up');
    expect(await world.notes()).toEqual([]);
  });

  test('a lost lease aborts the running statement and nothing is written, however the error is handled', async () => {
    await cutShort(
      job => job.transactional(em => insertAndSleep(em).catch(() => 'swallowed')),
      async () => {
        const [held] = await world.jobs.store.running({ limit: 1 });
        await world.jobs.store.recover([held!], { requeue: 'never', reason: 'lease_lapsed' });
      },
      { options: { renewEvery: '10ms', progressInterval: '10ms' } },
    );

    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'lease_lapsed' });
    expect(await world.notes()).toEqual([]);
    expect(world.log.troubles).toEqual(['attempt_lost', 'late_result']);
  });

  test("the end of a stop's grace period aborts the running statement, and the job is recovered", async () => {
    await cutShort(
      job => job.transactional(insertAndSleep),
      executor => executor.stop(),
      { options: { drainTimeout: 10, abortGrace: 10 } },
    );

    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'shutdown' });
    expect(await world.notes()).toEqual([]);
  });

  test("the end of a stop's grace period aborts running statements that hold every connection", async () => {
    const small = await World.open(driver, { pool: { min: 0, max: 1 } });
    const began = latch();
    await small.jobs.submit(long.create({}, { id: 'a' }));
    const executor = small.executor(
      [
        small.jobs.handler(long, job => {
          job.progress(30);
          return job.transactional(async em => {
            began.open();
            await insertAndSleep(em);
          });
        }),
      ],
      { drainTimeout: 10, abortGrace: 10 },
    );
    await executor.start();
    await began.opened;
    await executor.stop();

    expect(small.log.of('stop_incomplete')).toEqual([]);
    expect(await small.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'shutdown', progress: 30 });
    await small.close();
  });

  test('a transaction that swallows the error of its cancelled statement does not complete the job', async () => {
    await cutShort(
      async job => {
        await job.transactional(em => insertAndSleep(em).catch(() => 'swallowed')).catch(() => {});
        throw new PermanentError('of its own');
      },
      () => {},
      { definition: unhurried },
    );

    expect(await world.job('a')).toMatchObject({ state: 'failed', failureReason: 'timeout', resultRef: null });
    expect(await world.notes()).toEqual([]);
  });
});
