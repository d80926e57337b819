import { expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { defineJob, SnoozeError, transactionalBatch } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { aborted, latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { until } from '../../support/until.ts';
import { book, forEachShop, forever, has, numbers, type Batch } from './support.ts';

const succeeded = 'succeeded 1 0';

test('in memory, a cancel during the batch leaves the other jobs running until their own callbacks end', async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  const states: unknown[] = [];
  const run = transactionalBatch({}, async (_, batch: Batch) => {
    if (batch.length > 1) await jobs.cancel('0');
    else if (batch[0]!.id !== '0') states.push((await jobs.get(batch[0]!.id))?.state);
  });
  await jobs.submit(numbers(3).map(n => book.create({ n }, { id: `${n}` })));

  expect(await jobs.executor({ handlers: [jobs.handler(book, run)] }).runUntilIdle()).toMatchObject({ succeeded: 2 });
  expect(states).toEqual(['running', 'running']);
});

forEachShop((shop, driver) => {
  /** Writes the effects, and then calls `work` if the batch has job 0. */
  const withCulprit = (work: (batch: Batch, em: EntityManager) => unknown, options = {}) =>
    transactionalBatch(options, async (em: EntityManager, batch: Batch) => {
      await shop.write(em, batch);
      if (has(batch, 0)) await work(batch, em);
    });

  test.each([
    ['an error', new Error('no'), 'failed 1 1'],
    ['a snooze', new SnoozeError('1h'), 'queued 1 0'],
  ])('%s affects only its job, and the rollback leaves no entity or changed payload', async (_, error, state) => {
    await shop.submit(3);
    const run = withCulprit((batch, em) => {
      batch.forEach(job => (job.payload.n += 100));
      em.create(Note, { id: 'unflushed', text: '-1' });
      throw error;
    });

    await shop.executor(run).runUntilIdle();

    expect(await shop.states(3)).toEqual([state, succeeded, succeeded]);
    expect(await shop.effects()).toEqual([1, 2]);
    expect(shop.world.log.of('batch_split')).toMatchObject([{ name: 'book', size: 3, nextSize: 50, error }]);
  });

  test('a job that hangs times out alone, although the others wait for longer than their timeout', async () => {
    const signals: AbortSignal[] = [];
    await shop.submit(3, () => ({ timeout: 700 }));

    await shop
      .executor(
        withCulprit(batch => (signals.push(batch[0]!.signal), forever())),
        { concurrency: 1 },
      )
      .runUntilIdle();

    expect(await shop.states(3)).toEqual(['failed 1 1', succeeded, succeeded]);
    expect(await shop.effects()).toEqual([1, 2]);
    expect(signals.map(signal => signal.aborted)).toEqual([true, true]);
  });

  test('an abandoned callback can no longer write', async () => {
    const [resumed, ended] = [latch(), latch()];
    await shop.submit(3);
    const late = (batch: Batch, em: EntityManager) =>
      resumed.opened.then(() => shop.write(em, batch)).finally(() => ended.open());

    await shop
      .executor(withCulprit((batch, em) => batch.length > 1 && late(batch, em), { splitAfter: 500 }))
      .runUntilIdle();
    resumed.open();
    await ended.opened;

    expect(await shop.effects()).toEqual([0, 1, 2]);
  });

  test.each(['committed', 'rolled back'])('a commit that reports an error and was %s has one effect', async outcome => {
    let isArmed = false;
    const fail = () => {
      if (!isArmed) return;
      isArmed = false;
      throw new Error('connection lost');
    };
    const event = outcome === 'committed' ? 'afterTransactionCommit' : 'beforeTransactionCommit';
    await shop.submit(3);
    const run = withCulprit((batch, em) => {
      isArmed = batch.length > 1;
      em.getEventManager().registerSubscriber({ [event]: fail });
    });

    await shop.executor(run).runUntilIdle();

    expect(shop.world.log.of('batch_split')).toHaveLength(1);
    expect(await shop.states(3)).toEqual([succeeded, succeeded, succeeded]);
    expect(await shop.effects()).toEqual([0, 1, 2]);
  });

  test('a shutdown requeues the jobs of a shared transaction, even if middleware swallows errors', async () => {
    const begun = latch();
    await shop.submit(3);
    const run = withCulprit(() => (begun.open(), forever()), { groupBy: () => '' });
    const executor = shop.executor(run, { middleware: [(_, next) => next().catch(() => {})] });
    await executor.start();
    await begun.opened;

    await executor.stop();

    expect(await shop.states(3)).toEqual(numbers(3).map(() => 'queued 1 0'));
    await shop.executor(transactionalBatch({}, shop.write)).runUntilIdle();
    expect(await shop.effects()).toEqual([0, 1, 2]);
  });

  test('a shutdown requeues the jobs that wait for their turn', async () => {
    const begun = latch();
    await shop.submit(3);
    const run = withCulprit(([job]) => (begun.open(), aborted(job!.signal)), { groupBy: () => null });
    const executor = shop.executor(run, { concurrency: 1, abortGrace: '1m' });
    await executor.start();
    await begun.opened;

    await executor.stop();

    expect(await shop.states(3)).toEqual(['interrupted 1 0', 'queued 1 0', 'queued 1 0']);
  });

  test.each([
    ['1m', succeeded],
    [0, 'queued 1 0'],
  ] as const)('with a drainTimeout of %s, a batch that waits for its turn ends as %s', async (drainTimeout, state) => {
    const [begun, done] = [latch(), latch()];
    await shop.submit(4);
    const groupBy = ({ payload }: Batch[number]) => payload.n % 2;
    const run = withCulprit(() => (begun.open(), done.opened), { groupBy });
    const executor = shop.executor(run, { concurrency: 1, drainTimeout });
    await executor.start();
    await begun.opened;

    const stopped = executor.stop();
    if (drainTimeout !== 0) done.open();
    await stopped;

    expect(await shop.states(4)).toEqual(numbers(4).map(() => state));
  });

  test('the jobs of a filling claim whose response is lost are released', async () => {
    let isLost = false;
    await shop.submit(5);
    const executor = shop.world.executor(
      [shop.jobs.handler(book, transactionalBatch({}, shop.write))],
      { concurrency: 1 },
      {
        async claim(call, { limit }) {
          const answer = await call();
          if (limit === 1 || isLost) return answer;
          isLost = true;
          throw new Error('connection lost');
        },
      },
    );

    await executor.runUntilIdle();

    expect(shop.sizes).toEqual([1, 4]);
    expect(await shop.states(5)).toEqual(numbers(5).map(() => succeeded));
  });

  test('no job begins whose lease was lost during the filling claim', async () => {
    const mail = defineJob<object>()({ name: 'mail', onInterrupt: 'requeue', maxAttempts: 3 });
    const attempts: number[] = [];
    await shop.submit(1);
    await shop.jobs.submit(mail.create({}, { id: 'mail' }));
    const executor = shop.world.executor(
      [
        shop.jobs.handler(book, transactionalBatch({}, shop.write)),
        shop.jobs.handler(mail, job => void attempts.push(job.attempt)),
      ],
      { queues: { default: 2 }, lease: '30s', renewEvery: 50, progressInterval: 50 },
      {
        async claim(call, { limit, executorId }) {
          if (limit <= 2) return call();
          const { store } = shop.jobs;
          await store.retire(executorId);
          await store.recover(await store.running({ limit: 2 }), { requeue: 'declared', reason: 'lease_lapsed' });
          await until(() => shop.world.log.of('lease_lost').length > 0);
          throw new Error('connection lost');
        },
      },
    );

    await executor.start();
    await until(async () => (await shop.world.job('mail')).state === 'succeeded');

    expect([attempts, shop.sizes]).toEqual([[2], []]);
  });

  test.each(['settlement', 'commit'])('`keep` applies after a split at the %s', async when => {
    await shop.submit(3, () => ({ keep: 'nothing' }));
    const run = withCulprit(async ({ length }, em) => {
      if (length === 1) return;
      if (when === 'settlement') await shop.jobs.in(em).cancel('1');
      else em.getEventManager().registerSubscriber({ beforeTransactionCommit: () => Promise.reject(new Error('no')) });
    });

    await shop.executor(run).runUntilIdle();

    expect(shop.sizes).toEqual([3, 1, 1, 1]);
    expect(await Promise.all(numbers(3).map(n => shop.jobs.get(`${n}`)))).toEqual([null, null, null]);
  });

  test('a job that cancels its own subject succeeds', async () => {
    await shop.submit(3, n => ({ subject: `order:${n}` }));
    const run = transactionalBatch({}, async (em: EntityManager, batch: Batch) => {
      for (const job of batch) await shop.jobs.in(em).cancelBySubject(job.subject!);
    });

    await shop.executor(run).runUntilIdle();

    expect(await shop.states(3)).toEqual([succeeded, succeeded, succeeded]);
  });

  test('each job can stage its successor, and dependent and failure jobs follow', async () => {
    const page = defineJob<{ n: number }>()({ name: 'page', maxAttempts: 1, onFailure: book });
    const pageOf = (n: number) => page.create({ n }, { id: `${n}`, dedupe: { key: `k${n % 3}` } });
    const run = transactionalBatch({}, async (em: EntityManager, batch: Batch) => {
      if (has(batch, 5)) throw new Error('no');
      await shop.write(em, batch);
      await shop.jobs.stage(
        em,
        batch.filter(job => job.payload.n < 3).map(job => pageOf(job.payload.n + 3)),
      );
    });
    await shop.jobs.submit([
      ...numbers(3).map(pageOf),
      book.create({ n: 6 }, { after: ['1', '2'].map(id => ({ scope: '', id })) }),
    ]);

    await shop.executor(transactionalBatch({}, shop.write), { handlers: [shop.jobs.handler(page, run)] }).start();

    await until(async () => (await shop.effects()).length === 7);
    expect(await shop.effects()).toEqual(numbers(7));
    expect(shop.sizes[0]).toBe(3);
  });

  test("drain() runs batches in a test's transaction, also after a failed statement", async () => {
    const handlers = [
      shop.jobs.handler(
        book,
        withCulprit((_, em) => em.execute('select * from missing'), { size: 3 }),
      ),
    ];
    await shop.submit(6);
    const em = shop.world.orm.em.fork();
    await em.begin();

    const result = await testJobs(shop.jobs).drain({ em: em as EntityManager, handlers });
    const effects = await shop.effects(em);
    await em.rollback();

    expect(result).toMatchObject({ succeeded: 5, failed: 1 });
    expect(shop.sizes).toEqual([3, 1, 1, 1, 3]);
    expect([effects, await shop.effects()]).toEqual([[1, 2, 3, 4, 5], []]);
  });

  test("drain() splits a batch that hangs in a test's transaction", async () => {
    const handlers = [
      shop.jobs.handler(
        book,
        withCulprit(batch => batch.length > 1 && forever(), { splitAfter: 500 }),
      ),
    ];
    await shop.submit(3);
    const em = shop.world.orm.em.fork();
    await em.begin();

    await testJobs(shop.jobs).drain({ em: em as EntityManager, handlers });

    expect(await shop.effects(em).finally(() => em.rollback())).toEqual([0, 1, 2]);
  });

  // The remaining tests write beside an open transaction, which holds SQLite's only connection.
  if (driver === 'sqlite') return;

  test.each(['cancelled', 'interrupted'])(
    'a job that is %s during the transaction costs the others nothing',
    async state => {
      const [begun, changed] = [latch(), latch()];
      await shop.submit(3);
      const running = shop.executor(withCulprit(() => (begun.open(), changed.opened))).runUntilIdle();
      await begun.opened;

      const own = (await shop.jobs.store.running({ limit: 3 })).filter(({ id }) => id === '1');
      await (state === 'cancelled'
        ? shop.jobs.cancel('1')
        : shop.jobs.store.recover(own, { requeue: 'never', reason: 'lease_lapsed' }));
      changed.open();
      await running;

      expect(await shop.states(3)).toEqual([succeeded, `${state} 1 0`, succeeded]);
      expect(await shop.effects()).toEqual([0, 2]);
    },
  );

  test('a job that waits for its turn is cancelled at once', async () => {
    const [begun, done] = [latch(), latch()];
    await shop.submit(3);
    const run = withCulprit(() => (begun.open(), done.opened), { groupBy: () => null, splitAfter: '1h' });
    const running = shop.executor(run, { concurrency: 1 }).runUntilIdle();
    await begun.opened;

    await shop.jobs.cancel('1');
    await until(async () => (await shop.world.job('1')).state === 'cancelled');
    done.open();
    await running;

    expect(shop.sizes).toEqual([1, 1]);
  });

  test('while a job waits for a row lock, the others commit in free slots', async () => {
    const holder = shop.world.orm.em.fork();
    await holder.insert(Note, { id: 'locked', text: '-1' });
    await holder.begin();
    await holder.nativeUpdate(Note, 'locked', { text: '-2' });
    await shop.submit(3);
    const run = transactionalBatch({ splitAfter: 300 }, async (em: EntityManager, batch: Batch) => {
      // With fixed ids, jobs that start before the rollback would deadlock in InnoDB.
      await em.insertMany(
        Note,
        batch.map(({ id }) => ({ id, text: id })),
      );
      if (has(batch, 0)) await em.nativeUpdate(Note, 'locked', { text: '-3' });
    });

    const running = shop.executor(run).runUntilIdle();
    await until(async () => (await shop.effects()).length === 3);
    await holder.commit();
    await running;

    expect(await shop.effects()).toEqual([-3, 0, 1, 2]);
    expect(await shop.states(3)).toEqual([succeeded, succeeded, succeeded]);
  });

  test('without a free slot, the jobs behind one that hangs return to the queue', async () => {
    const done = latch();
    await shop.submit(3);
    const running = shop
      .executor(
        withCulprit(() => done.opened, { splitAfter: 100 }),
        { concurrency: 1 },
      )
      .runUntilIdle();

    await until(async () => (await shop.states(3)).join() === 'running 1 0,queued 1 0,queued 1 0');
    done.open();
    await running;

    expect(await shop.effects()).toEqual([0, 1, 2]);
  });
});
