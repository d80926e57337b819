import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { EntitySchema, LockMode, type EntityManager, type EventArgs } from '@mikro-orm/core';
import { defineJob, jobEntities, Jobs, type DedupeOptions, type Submission } from '../../src/index.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { forEachServer, forkOf } from './staging-world.ts';

// The patterns of docs/migrating-from-bullmq.md, at the servers' default REPEATABLE READ and on the default pool of 10.

class Score {
  id = 0;
  points = 0;
}
const scoreSchema = new EntitySchema<Score>({
  class: Score,
  tableName: 'score',
  properties: { id: { type: 'integer', primary: true, autoincrement: false }, points: { type: 'integer' } },
});

const rank = defineJob<object>()({ name: 'board.rank' });
const notify = defineJob<string>()({ name: 'score.notify' });
const players = [1, 2, 3, 4, 5, 6];
const rolledBack = new Error('rolled back');

forEachServer(server => {
  let orm: TestOrm;
  let jobs: Jobs;
  let warnings: unknown[];
  /** What the subscriber enqueues in a hook. */
  let jobsOfHook: (hook: string, score: Score) => Submission[];
  let stop: (() => Promise<unknown>) | undefined;

  beforeAll(async () => {
    const on = (hook: string) => {
      return async ({ em, entity }: EventArgs<Score>) => {
        for (const submission of jobsOfHook(hook, entity)) await jobs.stageAndFlush(em, submission);
      };
    };
    const subscriber = { getSubscribedEntities: () => [Score], afterUpdate: on('updated'), afterDelete: on('deleted') };
    orm = await createOrm(server, [...jobEntities, scoreSchema], { subscribers: [subscriber] });
    const warn = (entry: object) => void warnings.push((entry as { event: string }).event);
    jobs = new Jobs({ orm, logger: { info: () => {}, warn, error: warn } });
  });
  beforeEach(async () => {
    [warnings, stop, jobsOfHook] = [[], undefined, () => []];
    for (const table of ['durable_job_attempt', 'durable_job', 'score']) await fork().execute(`delete from ${table}`);
    await fork().execute(`insert into score values ${[0, ...players].map(id => `(${id}, 0)`).join()}`);
  });
  afterEach(async () => {
    jest.useRealTimers();
    await stop?.();
  });
  afterAll(() => dropOrm(orm));

  const fork = () => forkOf({ orm });
  const payloads = async () => {
    const rows = await fork().execute('select payload from durable_job');
    return rows.map(row => JSON.parse(row.payload as string) as unknown).sort();
  };
  const addPoint = async (em: EntityManager, id: number) => void (await em.findOneOrFail(Score, id)).points++;
  const rollingBack = (work: (em: EntityManager) => Promise<unknown>) => {
    const transaction = fork().transactional(async em => {
      await work(em);
      await em.flush();
      throw rolledBack;
    });
    return expect(transaction).rejects.toBe(rolledBack);
  };
  const start = async (options: Parameters<Jobs['executor']>[0]) => {
    const executor = jobs.executor(options);
    stop = () => executor.stop();
    await executor.start();
  };

  test('stageAndFlush() enqueues inside and outside transactions', async () => {
    await jobs.stageAndFlush(fork(), notify.create('outside'));
    await fork().transactional(em => jobs.stageAndFlush(em, notify.create('inside')));
    await orm.em.transactional(() => jobs.stageAndFlush(orm.em, notify.create('global')));
    await rollingBack(em => jobs.stageAndFlush(em, notify.create('rolled back')));

    expect(await payloads()).toEqual(['global', 'inside', 'outside']);
  });

  test('the jobs of `afterUpdate` and `afterDelete` commit or roll back with the flush', async () => {
    jobsOfHook = (hook, { id }) => [notify.create(`${hook} ${id}`)];
    const change = async (em: EntityManager, updated: number, deleted: number) => {
      // Load it first, because MikroORM 6 flushes a pending change before a query.
      const score = await em.findOneOrFail(Score, deleted);
      await addPoint(em, updated);
      em.remove(score);
      await em.flush();
    };

    await change(fork(), 1, 2);
    await fork().transactional(em => change(em, 3, 4));
    await rollingBack(em => change(em, 5, 6));
    jobsOfHook = (hook, { id }) => {
      if (hook === 'deleted') throw rolledBack;
      return [notify.create(`${hook} ${id}`)];
    };
    await expect(change(fork(), 5, 6)).rejects.toBe(rolledBack);

    expect(await payloads()).toEqual(['deleted 2', 'deleted 4', 'updated 1', 'updated 3']);
  });

  test('17 queues of one slot finish on a pool of 10, although all their handlers open a transaction at once', async () => {
    const queues = Array.from({ length: 17 }, (_, index) => `queue-${index}`);
    const count = defineJob<object>()({ name: 'count' });
    jobsOfHook = () => [notify.create('counted')];
    let started = 0;
    const handler = jobs.handler(count, async job => {
      started++;
      await until(() => started >= queues.length);
      await job.transactional(async em => {
        (await em.findOneOrFail(Score, 0, { lockMode: LockMode.PESSIMISTIC_WRITE })).points++;
      });
    });
    await jobs.submit(queues.map(queue => count.create({}, { queue })));

    await start({ handlers: [handler], queues: Object.fromEntries(queues.map(queue => [queue, 1])) });

    await until(async () => (await fork().findOneOrFail(Score, 0)).points === queues.length);
    expect(await payloads()).toHaveLength(2 * queues.length);
    expect(warnings).toContain('pool_too_small');
  });

  test.each<[string, Omit<DedupeOptions, 'key'>]>([
    ["`while: 'waiting'`", { while: 'waiting' }],
    ['a debounce', { replace: true }],
  ])('with %s, concurrent transactions share a key while its job runs, and no change is missed', async (_, mode) => {
    jobsOfHook = () => [rank.create({}, { delay: mode.replace ? 5 : 0, dedupe: { key: 'board', ...mode } })];
    let runs = 0;
    let isHeld = true;
    const handler = jobs.handler(rank, job =>
      job.transactional(async em => {
        const scores = await em.find(Score, players);
        runs++;
        await until(() => !isHeld);
        await em.nativeUpdate(Score, 0, { points: scores.reduce((sum, { points }) => sum + points, 0) });
      }),
    );
    const play = () => {
      return Promise.all(
        players.map(id =>
          id % 2 === 0 ? rollingBack(em => addPoint(em, id)) : fork().transactional(em => addPoint(em, id)),
        ),
      );
    };
    // On a busy machine a merge can time out, and the next maintenance run repeats it.
    await start({ handlers: [handler], maintenanceInterval: '1s' });

    try {
      await play();
      await until(() => runs > 0);
      await play();
    } finally {
      isHeld = false;
    }
    await play();

    await until(async () => (await jobs.listByKey(rank, 'board')).length === 0);
    expect(await fork().findOneOrFail(Score, 0)).toMatchObject({ points: 9 });
  });

  const stageRank = (em: EntityManager) => jobs.stage(em, rank.create({}, { dedupe: { key: 'board' } }));
  const begin = async () => {
    const em = fork();
    await em.begin();
    await em.count(Score);
    return em;
  };
  /** Keeps the time limit of an insert's turn from expiring by itself. */
  const freezeTimeouts = () => {
    jest.useFakeTimers({
      doNotFake: ['Date', 'hrtime', 'nextTick', 'performance', 'queueMicrotask', 'setImmediate', 'clearImmediate'],
    });
  };

  test('transactions that wait for a `dedupe` key do not deadlock when those before them roll back', async () => {
    const [first, ...others] = await Promise.all(players.map(begin));
    freezeTimeouts();
    await stageRank(first!);

    let staged = 0;
    const waiting = Promise.allSettled(
      others.map(async em => {
        try {
          const { created } = await stageRank(em);
          if (++staged > 2) await em.commit();
          return created;
        } finally {
          if (em.isInTransaction()) await em.rollback();
        }
      }),
    );
    await untilBlocked(orm);
    await first!.rollback();

    const results = (await waiting).map(each => (each.status === 'fulfilled' ? each.value : (each.reason as unknown)));
    expect(results.sort()).toEqual([false, false, true, true, true]);
    expect(await payloads()).toHaveLength(1);
  });

  test('a transaction stages a key again without waiting for those that wait for it', async () => {
    const [holder, waiter] = [await begin(), await begin()];
    await jobs.submit(rank.create({}, { dedupe: { key: 'board' } }));
    freezeTimeouts();
    await stageRank(holder);
    const waiting = stageRank(waiter);
    await untilBlocked(orm);

    expect(await stageRank(holder)).toMatchObject({ created: false });
    await holder.commit();
    expect(await waiting).toMatchObject({ created: false });
    await waiter.commit();
  });

  test('inserts wait in the server after a second, so that it can detect a deadlock that includes them', async () => {
    const [holder, ...others] = [await begin(), await begin(), await begin()];
    freezeTimeouts();
    await stageRank(holder);
    const waiting = Promise.all(others.map(em => stageRank(em).finally(() => em.commit())));
    const blockedAtFirst = await untilBlocked(orm);

    jest.advanceTimersByTime(1000);
    await untilBlocked(orm, 2);
    await holder.commit();

    expect(await waiting).toMatchObject([{ created: false }, { created: false }]);
    expect(blockedAtFirst).toBe(1);
  });

  test("a shared failure job reads the stack of the original's last attempt", async () => {
    const report = defineJob<unknown>()({ name: 'report' });
    const broken = defineJob<object>()({ name: 'broken', maxAttempts: 1, onFailure: report });
    let stack: string | null | undefined;
    const handlers = [
      jobs.handler(broken, () => Promise.reject(new Error('no board'))),
      jobs.handler(report, async job => {
        stack = (await jobs.scope(job.scope).attempts(job.failure!.id)).at(-1)?.error ?? null;
      }),
    ];
    await jobs.submit(broken.create({}));

    await start({ handlers });

    await until(() => stack !== undefined);
    expect(stack).toMatch(/^Error: no board\n +at /);
  });
});
