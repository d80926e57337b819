import { hostname } from 'node:os';
import { runInNewContext } from 'node:vm';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { logIn, withLog } from '../../src/core/contracts/attempt-logs.ts';
import { JobAttempt } from '../../src/entities/index.ts';
import {
  defineJob,
  defineWorkflow,
  SnoozeError,
  type ExecutorOptions,
  type Jobs,
  type RunningJob,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { describeInMemory } from '../support/describe-with.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aborted, latch } from './support/latch.ts';
import { Log } from './support/log.ts';
import type { Taps } from './support/tap.ts';
import { World } from './support/world.ts';

type Handle = (job: RunningJob<object, EntityManager>) => unknown;

const work = defineJob<object>()({ name: 'work', onInterrupt: 'hold' });
const often = { progressInterval: 10 };
const never = { progressInterval: '5m', renewEvery: '5m' } as const;

let jobs: Jobs<EntityManager>;
const lines = async (id = 'a') => (await jobs.logs(id)).map(({ attempt, message }) => `${attempt} ${message}`);
const untilLines = (count: number) => until(async () => (await lines()).length === count);
const untilState = (state: string) => until(async () => (await jobs.get('a'))?.state === state);

async function drain(handle: Handle, options = {}) {
  await jobs.submit(work.create({}, { id: 'a', ...options }));
  return testJobs(jobs).drain({ handlers: [jobs.handler(work, handle)] });
}

function onEveryStore(): void {
  test('each attempt keeps its lines, whatever its outcome', async () => {
    const kit = testJobs(jobs);
    const handler = jobs.handler(work, ({ log, attempt }) => {
      if (attempt !== 3) log(`it's ? $1 \\ 😀\n\0\ud800`);
      if (attempt < 4) throw attempt === 1 ? new Error('declined') : new SnoozeError('1s');
    });
    await jobs.submit(work.create({}, { id: 'a' }));
    for (let run = 0; run < 4; run++) {
      kit.clock.advance('1h');
      await kit.drain({ handlers: [handler] });
    }

    const message = `it's ? $1 \\ 😀\n\ufffd\ufffd`;
    expect(await lines()).toEqual([1, 2, 4].map(attempt => `${attempt} ${message}`));
    expect(await jobs.logs('a', { lastAttempts: 2 })).toMatchObject([
      { attempt: 2 },
      { attempt: 4, at: kit.clock.now },
    ]);
    expect(await jobs.scope('other').logs('a')).toEqual([]);
  });

  test.each(['commit', 'rollback'])('the lines around and in transactional() survive a %s', async end => {
    const { succeeded } = await drain(async job => {
      job.log('before');
      await job
        .transactional(async () => {
          job.log('in');
          if (end === 'rollback') throw new Error('declined');
        })
        .finally(() => job.log('after'));
    });

    expect(succeeded).toBe(end === 'commit' ? 1 : 0);
    expect(await lines()).toEqual(['1 before', '1 in', '1 after']);
  });

  test('a resumed workflow repeats only the lines outside its steps', async () => {
    const flow = defineWorkflow<object>()({ name: 'flow', steps: ['charge', 'pause'] });
    const kit = testJobs(jobs);
    const handler = jobs.handler(flow, async job => {
      job.log('outside');
      await job.transactionalStep('charge', async () => job.log('inside'));
      await job.sleep('pause', '1h');
    });
    await jobs.submit(flow.create({}, { id: 'a' }));

    await kit.drain({ handlers: [handler] });
    kit.clock.advance('1h');
    await kit.drain({ handlers: [handler] });

    expect(await lines()).toEqual(['1 outside', '1 inside', '2 outside']);
  });

  test("the log is stored with `keep: 'job'`, and deleted with `keep: 'nothing'`", async () => {
    for (const keep of ['job', 'nothing'] as const) await drain(job => job.log('sent'), { id: keep, keep });

    expect([await lines('job'), await lines('nothing'), await jobs.get('nothing')]).toEqual([['1 sent'], [], null]);
  });

  test('a progress report with a log is told of a cancel request', async () => {
    let answers: unknown;
    await drain(async () => {
      const [attempt] = await jobs.store.running({ limit: 1 });
      await jobs.cancel('a');
      answers = await jobs.store.progress([{ ...attempt!, ...withLog(null, '[0,"line"]') }]);
    });

    expect(answers).toEqual([{ status: 'cancel_requested', written: true }]);
  });

  test('a running attempt has its lines and its executor, and later progress keeps the lines', async () => {
    const gate = latch();
    const handler = jobs.handler(work, async job => {
      job.log('begun');
      await gate.opened;
      job.progress(90);
    });
    const executor = jobs.executor({ handlers: [handler], name: 'mailer', ...often });
    await jobs.submit(work.create({}, { id: 'a' }));

    await executor.start();
    await untilLines(1).finally(() => (gate.open(), executor.stop()));

    expect(await lines()).toEqual(['1 begun']);
    expect(await jobs.attempts('a', { executor: true })).toMatchObject([
      { progress: 90, executor: { name: 'mailer', host: hostname() } },
    ]);
    expect((await jobs.attempts('a'))[0]).not.toHaveProperty('executor');
  });
}

describeInMemory(() => {
  beforeEach(() => void (jobs = new MemoryJobs({ logger: new Log() }) as never));
  onEveryStore();

  test("a copy of the job can log, and an application's context can have its own `log`", async () => {
    const result = await drain(job => {
      runInNewContext('job.log = null', { job });
      ({ ...job }).log('copied');
      expect(Object.assign(Object.create(job), { log: 'own' }).log).toBe('own');
    });

    expect([result.errors, await lines()]).toEqual([[], ['1 copied']]);
  });
});

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void ({ jobs } = world = await World.open(driver)));
  afterEach(() => world.close());
  onEveryStore();

  const forwarded = () => world.log.of('job_log').map(({ line }) => line);

  async function start(handle: Handle, options: Omit<ExecutorOptions, 'handlers'>, taps?: Taps, given = {}) {
    await jobs.submit(work.create({}, { id: 'a', ...given }));
    const executor = world.executor([jobs.handler(work, handle)], options, taps);
    await executor.start();
    return executor;
  }

  test("a logged job doesn't reveal the connection's options", async () => {
    await drain(job => [job, job.em].forEach(job.log));

    expect((await lines()).join()).toContain('"name":"work"');
    expect((await lines()).join()).not.toMatch(/dbName|clientUrl|password/);
  });

  test('jobs that log settle together, without a write of their own', async () => {
    const sizes: number[] = [];
    await jobs.submit(Array.from({ length: 19 }, (_, n) => work.create({}, { id: `j${n}` })));

    await start(
      job => job.log(job.id),
      { ...never, concurrency: 20 },
      { settle: (call, all) => (sizes.push(all.length), call()) },
    );
    await untilState('succeeded');

    expect([sizes, await lines('j7')]).toEqual([[20], ['1 j7']]);
    // The insert, the claim and the settlement.
    expect((await world.job('a')).revision).toBe(3);
    expect((await world.orm.em.fork().findOneOrFail(JobAttempt, { jobId: 'a' })).log).toBeUndefined();
  });

  test('a full log is written with every 16th progress report', async () => {
    const hasLog: boolean[] = [];
    let report = () => {};
    await start(
      async job => {
        report = () => (job.log('x'.repeat(100)), job.progress(1, `${hasLog.length}`));
        for (let line = 0; line < 1000; line++) report();
        await until(() => hasLog.length > 17);
      },
      often,
      { progress: (call, [sent]) => (hasLog.push(logIn(sent!) !== undefined), report(), call()) },
    );
    await untilState('succeeded');

    expect(hasLog.flatMap((has, tick) => (has ? tick : [])).slice(0, 2)).toEqual([0, 16]);
  });

  test('a failed write is reported and repeated, also after a cancel request', async () => {
    let writes = 0;
    await start(
      async job => {
        await jobs.cancel('a');
        job.log('cleaning up');
        await untilLines(1);
      },
      often,
      { progress: call => (writes++ === 0 ? Promise.reject(new Error('connection lost')) : call()) },
    );
    await untilState('cancelled');

    expect([await lines(), world.log.troubles]).toEqual([
      ['1 cleaning up'],
      expect.arrayContaining(['progress_failed']),
    ]);
  });

  test('a shutdown stores the lines of the attempt that it interrupts', async () => {
    const began = latch();
    const handle: Handle = async job => {
      began.open();
      await aborted(job.signal).finally(() => job.log('stopping'));
      job.signal.throwIfAborted();
    };
    const executor = await start(handle, { ...never, drainTimeout: 10 });
    await began.opened;
    await executor.stop();

    expect(await lines()).toEqual(['1 stopping']);
  });

  test("the lines that a shutdown can't store go to the logger", async () => {
    const began = latch();
    const executor = await start(
      job => (job.log('calling'), began.open(), aborted(job.signal)),
      { ...never, drainTimeout: 10 },
      { progress: () => Promise.reject(new Error('connection lost')) },
    );
    await began.opened;
    await executor.stop();

    expect(forwarded()).toEqual(['calling']);
  });

  test("an abandoned handler's lines are stored, and its later ones go to the logger", async () => {
    const handle: Handle = async job => {
      job.log('calling');
      await untilState('failed');
      job.log('late');
    };
    await start(handle, { ...never, abortGrace: 10 }, {}, { timeout: 10 });
    await until(() => forwarded().length > 0);

    expect([await lines(), forwarded()]).toEqual([['1 calling'], ['late']]);
  });

  test('a recovered attempt keeps its stored lines, and can add none', async () => {
    await start(async job => {
      job.log('stored');
      await untilLines(1);
      await jobs.store.recover(await jobs.store.running({ limit: 1 }), { requeue: 'declared', reason: 'lease_lapsed' });
      job.log('fenced');
      await aborted(job.signal);
    }, often);
    await until(() => forwarded().length > 0);

    expect([await lines(), forwarded()]).toEqual([['1 stored'], ['fenced']]);
  });

  test('a new job does not inherit the log of one that was deleted by SQL', async () => {
    await drain(job => job.log('old'));
    await world.orm.em.fork().execute('delete from durable_job');
    expect(await lines()).toEqual([]);

    expect(await drain(() => {})).toMatchObject({ succeeded: 1 });
    expect(await lines()).toEqual([]);
  });

  if (driver !== 'sqlite') {
    test("background writes fail neither the handler's SERIALIZABLE transaction nor transactional()", async () => {
      const written = [latch(), latch()];
      await start(
        async job => {
          const logging = (line: number) => async (em: EntityManager) => {
            await jobs.stage(em, work.create({}, { queue: 'other' }));
            job.log(line);
            await written[line]!.opened;
          };
          await job.em.transactional(logging(0), { isolationLevel: IsolationLevel.SERIALIZABLE });
          await job.transactional(logging(1));
        },
        { ...often, queues: ['default'] },
      );
      for (const [index, gate] of written.entries()) await untilLines(index + 1).finally(gate.open);
      await untilState('succeeded');

      expect(await lines()).toEqual(['1 0', '1 1']);
    });
  }

  if (driver === 'postgresql') {
    test('a LATIN1 database stores any character', async () => {
      await world.close();
      ({ jobs } = world = await World.open(driver, { encoding: 'LATIN1' }));
      await drain(job => job.log('領収書 😀'));

      expect(await lines()).toEqual(['1 領収書 😀']);
    });
  }
});
