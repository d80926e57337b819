import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import pg from 'pg';
import { systemClock } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { dbNameOf, forEachDriver, postgresUrl } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { timers } from '../support/timers.ts';
import { aborted, latch, turns } from './support/latch.ts';
import { ManualClock } from './support/manual-clock.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

const held = defineJob<object>()({ name: 'held', onInterrupt: 'hold' });
const repeatable = defineJob<object>()({ name: 'repeatable', onInterrupt: 'requeue' });
const shortest = { drainTimeout: 10, abortGrace: 10 };

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { file: true })));
  afterEach(() => world.close());

  test('the signal aborts when the drain ends, and the stop resolves when the grace period ends, not before', async () => {
    const began = latch();
    let firedAt = 0;
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async ({ signal }) => {
          began.open();
          signal.addEventListener('abort', () => (firedAt = performance.now()));
          await new Promise(() => {});
        }),
      ],
      { drainTimeout: 150, abortGrace: 150 },
    );
    await executor.start();
    await began.opened;

    const stoppedAt = performance.now();
    await executor.stop();
    const endedAt = performance.now();

    // A timer may fire early through rounding; how late it fires depends on the machine.
    expect(firedAt - stoppedAt).toBeGreaterThan(148);
    expect(endedAt - firedAt).toBeGreaterThan(148);
    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'shutdown' });
  });

  test('a stop resolves when its last handler ends, without waiting out the drain or the grace period', async () => {
    const began = latch();
    await world.jobs.submit([held.create({}, { id: 'returns' }), held.create({}, { id: 'throws' })]);
    let beginnings = 0;
    const executor = world.executor(
      [
        world.jobs.handler(held, async ({ id, signal }) => {
          if (++beginnings === 2) began.open();
          await (id === 'returns' ? once(signal, 'abort') : aborted(signal));
        }),
      ],
      { drainTimeout: 10, abortGrace: '5m' },
    );
    await executor.start();
    await began.opened;

    await executor.stop();

    expect((await world.job('returns')).state).toBe('interrupted');
    expect((await world.job('throws')).state).toBe('interrupted');
  });

  test('a handler that blocks the event loop delays the stop, and succeeds when it returns', async () => {
    const [began, gate] = [latch(), latch()];
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async () => {
          began.open();
          await gate.opened;
          for (const end = performance.now() + 150; performance.now() < end;);
          return 'counted';
        }),
      ],
      shortest,
    );
    await executor.start();
    await began.opened;

    const stopped = executor.stop();
    gate.open();
    await stopped;

    expect(await world.job('a')).toMatchObject({ state: 'succeeded', resultRef: 'counted' });
    expect(world.log.troubles).toEqual([]);
  });

  test('a transaction that honours the signal is rolled back, and its job is interrupted', async () => {
    const began = latch();
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async job => {
          await job.transactional(async em => {
            await em.persist(em.create(Note, { id: 'n', text: 'x' })).flush();
            began.open();
            await aborted(job.signal);
          });
        }),
      ],
      { drainTimeout: 10, abortGrace: '5m' },
    );
    await executor.start();
    await began.opened;

    await executor.stop();

    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'shutdown' });
    expect(await world.notes()).toEqual([]);
  });

  test('a transaction that ends in the grace period is committed with its job', async () => {
    const began = latch();
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async job => {
          await job.transactional(async em => {
            await em.persist(em.create(Note, { id: 'n', text: 'x' })).flush();
            began.open();
            await once(job.signal, 'abort');
          });
        }),
      ],
      { drainTimeout: 10, abortGrace: '5m' },
    );
    await executor.start();
    await began.opened;

    await executor.stop();

    expect((await world.job('a')).state).toBe('succeeded');
    expect(await world.notes()).toEqual(['n']);
  });

  test('a transaction that ignores the stop does not delay it, and its writes stay consistent with its job', async () => {
    const [began, gate, ended] = [latch(), latch(), latch()];
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async job => {
          await job
            .transactional(async em => {
              await em.persist(em.create(Note, { id: 'n', text: 'x' })).flush();
              began.open();
              await gate.opened;
            })
            .catch(() => {});
          ended.open();
        }),
      ],
      shortest,
    );
    await executor.start();
    await began.opened;

    await executor.stop();
    // The transaction holds SQLite's only connection, so nothing else could be written.
    expect(world.log.of('stop_incomplete')).toHaveLength(driver === 'sqlite' ? 1 : 0);
    gate.open();
    await ended.opened;
    await until(async () => (await world.job('a')).state !== 'running');

    const isDone = (await world.job('a')).state === 'succeeded';
    expect(await world.notes()).toEqual(isDone ? ['n'] : []);
    if (driver === 'postgresql') expect(isDone).toBe(false);
  });

  test('job.once() work that ignores the stop stores nothing, and runs again in the next attempt', async () => {
    const [began, gate, ended] = [latch(), latch(), latch()];
    const done: string[] = [];
    await world.jobs.submit(repeatable.create({}, { id: 'a' }));
    const handler = world.jobs.handler(repeatable, async job => {
      const work = async () => {
        began.open();
        if (job.attempt === 1) await gate.opened;
        done.push(`attempt ${job.attempt}`);
        return `attempt ${job.attempt}`;
      };
      return job.once('key', { ttl: '1d' }, work).finally(() => job.attempt === 1 && ended.open());
    });
    const executor = world.executor([handler], shortest);
    await executor.start();
    await began.opened;

    await executor.stop();
    expect((await world.job('a')).state).toBe('queued');
    gate.open();
    await ended.opened;
    const next = world.executor([handler]);
    await next.start();
    await until(async () => (await world.job('a')).state === 'succeeded');

    expect(done).toEqual(['attempt 1', 'attempt 2']);
    expect(await world.job('a')).toMatchObject({ resultRef: 'attempt 2', attemptCount: 2 });
  });

  test('job.once() work that honours the stop releases the key for the next attempt', async () => {
    const began = latch();
    await world.jobs.submit(repeatable.create({}, { id: 'a' }));
    const handler = world.jobs.handler(repeatable, job => {
      return job.once('key', { ttl: '1d' }, async () => {
        began.open();
        return job.attempt === 1 ? aborted(job.signal) : 'done';
      });
    });
    const executor = world.executor([handler], { drainTimeout: 10, abortGrace: '5m' });
    await executor.start();
    await began.opened;

    await executor.stop();
    const next = world.executor([handler]);
    await next.start();
    await until(async () => (await world.job('a')).state === 'succeeded');

    expect(await world.job('a')).toMatchObject({ resultRef: 'done', attemptCount: 2, failureCount: 0 });
  });

  test('an in-flight progress write completes before the job is abandoned', async () => {
    const [reported, answer] = [latch(), latch()];
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async job => {
          job.progress(30, 'on its way');
          await aborted(job.signal);
        }),
      ],
      { drainTimeout: 10, abortGrace: '5m', progressInterval: 10, renewEvery: 10 },
      {
        progress: async call => {
          reported.open();
          await answer.opened;
          return call();
        },
      },
    );
    await executor.start();
    await reported.opened;

    let isStopped = false;
    const stopped = executor.stop().then(() => (isStopped = true));
    await turns(500);
    expect(isStopped).toBe(false);
    answer.open();
    await stopped;

    expect(await world.job('a')).toMatchObject({ state: 'interrupted', progress: 30, progressMessage: 'on its way' });
    expect(world.log.troubles).toEqual([]);
  });

  test.each(['progress', 'settle', 'recover', 'retire'] as const)(
    'a database that never responds to %s does not block the stop forever',
    async call => {
      const [began, answer] = [latch(), latch()];
      const timersBefore = timers();
      await world.jobs.submit(held.create({}, { id: 'a' }));
      const executor = world.executor(
        [
          world.jobs.handler(held, async job => {
            job.progress(30);
            began.open();
            if (call !== 'settle') await aborted(job.signal);
          }),
        ],
        { ...shortest, lease: '1m' },
        { [call]: (send: () => Promise<unknown>) => answer.opened.then(send) },
      );
      await executor.start();
      await began.opened;

      await executor.stop();

      expect(world.log.of('stop_incomplete')).toHaveLength(1);
      if (driver === 'sqlite') expect(timers()).toBe(timersBefore); // a pool has timers of its own
      answer.open();
      await until(async () => (await world.job('a')).state !== 'running');
      await world.log.until('executor_stopped');
    },
  );

  test('jobs abandoned by a timed-out stop are recovered by the next start in the same process', async () => {
    const [began, answer] = [latch(), latch()];
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(held, async job => {
          job.progress(30);
          began.open();
          await aborted(job.signal);
        }),
      ],
      shortest,
      { progress: call => answer.opened.then(call) },
    );
    await executor.start();
    await began.opened;
    await executor.stop();
    expect(world.log.of('stop_incomplete')).toHaveLength(1);

    await world.executor([world.jobs.handler(held, async () => {})]).start();

    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'instance_restart' });
    answer.open();
    await world.log.until('executor_stopped');
  });

  test('setting the clock back does not prolong a stop', async () => {
    let setBackBy = 0;
    const clock = { now: () => systemClock.now() - setBackBy };
    const elsewhere = await World.open(driver, { clock });
    const [began, answer] = [latch(), latch()];
    await elsewhere.jobs.submit(held.create({}, { id: 'a' }));
    const executor = elsewhere.executor(
      [
        elsewhere.jobs.handler(held, async ({ signal }) => {
          began.open();
          await once(signal, 'abort');
          setBackBy = 3_600_000_000;
        }),
      ],
      { drainTimeout: 10, abortGrace: 100 },
      { recover: call => answer.opened.then(call) },
    );
    await executor.start();
    await began.opened;

    await executor.stop();

    expect(elsewhere.log.of('stop_incomplete')).toHaveLength(1);
    answer.open();
    await elsewhere.log.until('executor_stopped');
    await elsewhere.close();
  });

  if (driver === 'sqlite') {
    test('outcome retries after a timed-out stop do not keep the process alive', async () => {
      const [reported, answer] = [latch(), latch()];
      const timersBefore = timers();
      let isBack = false;
      await world.jobs.submit([held.create({}, { id: 'ended' }), held.create({}, { id: 'at-work' })]);
      const executor = world.executor(
        [
          world.jobs.handler(held, async job => {
            if (job.id === 'ended') return;
            await world.log.until('settle_failed');
            job.progress(30);
            await aborted(job.signal);
          }),
        ],
        shortest,
        {
          progress: send => (reported.open(), answer.opened.then(send)),
          settle: send => (isBack ? send() : Promise.reject(new Error('gone'))),
        },
      );
      await executor.start();
      await reported.opened;

      await executor.stop();

      expect(world.log.of('stop_incomplete')).toHaveLength(1);
      expect(timers()).toBe(timersBefore);
      isBack = true;
      answer.open();
      await until(async () => (await world.job('ended')).state === 'succeeded');
      await world.log.until('executor_stopped');
    });
  }

  test('a stop during a start that hangs on the database times out, and the executor stops once it has started', async () => {
    const [asked, answer] = [latch(), latch()];
    await world.jobs.submit(held.create({}, { id: 'a' }));
    const executor = world.executor([world.jobs.handler(held, async () => {})], shortest, {
      register: call => (asked.open(), answer.opened.then(call)),
    });
    const started = executor.start();
    await asked.opened;

    await executor.stop();

    expect(world.log.of('stop_incomplete')).toHaveLength(1);
    answer.open();
    await started;
    await world.log.until('executor_stopped');
    expect((await world.job('a')).state).toBe('queued');
  });

  test('a stop during a start that fails resolves, and another start works', async () => {
    const [asked, answer] = [latch(), latch()];
    let calls = 0;
    const executor = world.executor(
      [world.jobs.handler(held, async () => {})],
      {},
      {
        register: async call => {
          if (calls++ > 0) return call();
          asked.open();
          await answer.opened;
          throw new Error('no database');
        },
      },
    );
    const started = executor.start();
    await asked.opened;

    const stopped = executor.stop();
    answer.open();

    await expect(started).rejects.toThrow('no database');
    await stopped;
    await executor.start();
    await world.jobs.submit(held.create({}, { id: 'a' }));
    await until(async () => (await world.job('a')).state === 'succeeded');
  });
});

forEachDriver(driver => {
  test('a draining executor renews its lease to the end, so no other executor starts its job', async () => {
    const clock = new ManualClock();
    const world = await World.open(driver, { clock });
    const [began, gate] = [latch(), latch()];
    const starts: string[] = [];
    const options = { lease: '10s', clockSkew: 0, renewEvery: 20, progressInterval: 10, pollInterval: 10, maintenanceInterval: 10, drainTimeout: '5m' } as const; // prettier-ignore
    const handler = (name: string) =>
      world.jobs.handler(repeatable, async () => {
        starts.push(name);
        began.open();
        await gate.opened;
      });
    await world.jobs.submit(repeatable.create({}, { id: 'a' }));
    const first = world.executor([handler('first')], { ...options, name: 'first' });
    await first.start();
    await began.opened;
    const second = world.executor([handler('second')], { ...options, name: 'second' });
    await second.start();

    const stopped = first.stop();
    for (let step = 1; step <= 10; step++) {
      clock.advance(4000);
      // The stored end is `lease`, `renewEvery` and the time to reconnect ahead.
      await until(async () => (await leaseEnd(world, 'first')) === clock.now() + 10_040_000);
    }
    gate.open();
    await stopped;

    expect(starts).toEqual(['first']);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded', attemptCount: 1 });
    await world.close();
  });
});

forEachDriver(driver => {
  if (driver !== 'postgresql') return;
  let world: World;
  let other: pg.Client;
  beforeEach(async () => {
    world = await World.open(driver);
    other = await connect(dbNameOf(world.orm));
  });
  afterEach(async () => {
    await other.end();
    await world.close();
  });

  /** An executor whose only handler has ended while another transaction locks its job. */
  async function withLockedJob(options: object) {
    const [began, gate] = [latch(), latch()];
    const { job } = await world.jobs.submit(held.create({}));
    const handler = world.jobs.handler(held, async () => {
      began.open();
      await gate.opened;
    });
    const executor = world.executor([handler], options);
    await executor.start();
    await began.opened;
    await other.query('begin');
    await other.query('select 1 from durable_job where id = $1 for update', [job.id]);
    gate.open();
    await untilBlocked(world);

    return { id: job.id, handler, executor };
  }

  test('a stop waits for a locked job and writes its outcome when the lock is released', async () => {
    const { id, executor } = await withLockedJob({ drainTimeout: '5m' });

    const stopped = executor.stop();
    expect((await world.job(id)).state).toBe('running');
    await other.query('rollback');
    await stopped;

    expect((await world.job(id)).state).toBe('succeeded');
    expect(world.log.troubles).toEqual([]);
  });

  test('a timed-out stop abandons and logs the outcome of a locked job, and the next start recovers the job', async () => {
    const { id, handler, executor } = await withLockedJob(shortest);

    await executor.stop();
    expect(world.log.of('settle_given_up')).toMatchObject([{ id, outcome: 'succeeded' }]);
    expect(world.log.of('stop_incomplete')).toEqual([]);
    await other.query('rollback');

    const next = world.executor([handler]);
    await next.start();
    expect((await world.job(id)).state).toBe('interrupted');
    await next.stop();
  });

  test('a stop completes without a database, and unwritten outcomes are recovered by the next start', async () => {
    const [began, gate, dbName] = [latch(), latch(), dbNameOf(world.orm)];
    const ran: number[] = [];
    await world.jobs.submit([repeatable.create({}, { id: 'ended' }), repeatable.create({}, { id: 'deaf' })]);
    const handler = world.jobs.handler(repeatable, async job => {
      ran.push(job.attempt);
      if (ran.length === 2) began.open();
      if (job.attempt === 1) await (job.id === 'ended' ? gate.opened : new Promise(() => {}));
    });
    const executor = world.executor([handler], { drainTimeout: 50, abortGrace: 50 });
    const server = await connect();
    await executor.start();
    await began.opened;
    await server.query(`alter database ${dbName} with allow_connections false`);
    await Promise.all([
      new Promise(resolve => other.once('error', resolve)),
      server.query('select pg_terminate_backend(pid) from pg_stat_activity where datname = $1', [dbName]),
    ]);

    gate.open();
    await executor.stop();
    // Simulates the process exiting: MikroORM 6's pool keeps trying to connect, and would write the outcome after all.
    await world.orm.close();

    await server.query(`alter database ${dbName} with allow_connections true`);
    await server.end();
    other = await connect(dbName);
    await world.orm.connect();
    const next = world.executor([handler]);
    await next.start();
    for (const id of ['ended', 'deaf']) {
      await until(async () => (await world.job(id)).state === 'succeeded');
      expect((await world.job(id)).attemptCount).toBe(2);
    }
  });
});

async function leaseEnd({ orm }: World, name: string): Promise<number> {
  const [row] = (await orm.em
    .fork({ disableContextResolution: true })
    .execute(`select lease_until from durable_executor where name = '${name}'`)) as Array<{ lease_until: string }>;

  await delay(1);
  return Number(row?.lease_until);
}

async function connect(dbName?: string): Promise<pg.Client> {
  const url = new URL(postgresUrl());
  if (dbName !== undefined) url.pathname = dbName;
  const client = new pg.Client({ connectionString: url.toString() });
  client.on('error', () => {});
  await client.connect();

  return client;
}

/** Queried outside the transaction that locks the row, since a transaction reads lock waits only once. */
async function untilBlocked({ orm }: World): Promise<void> {
  await until(async () => {
    const blocked: unknown[] = await orm.em
      .fork({ disableContextResolution: true })
      .execute(
        `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock' limit 1`,
      );
    return blocked.length > 0;
  });
}
