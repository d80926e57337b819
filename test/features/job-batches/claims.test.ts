import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, InvalidOptionError, transactionalBatch } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { forEachStore } from '../../executor/support/each-store.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { until } from '../../support/until.ts';
import { book, has, numbers, type Batch } from './support.ts';

const other = defineJob<{ n: number }>()({ name: 'other' });

test('invalid options, and a definition with steps, are refused', () => {
  const work = () => {};
  const flow = defineWorkflow<object>()({ name: 'flow', steps: ['one'] });

  for (const options of [{ size: 0 }, { size: 1001 }, { groupBy: 'a' }, { splitAfter: 0 }, { wait: 1 }, null, work]) {
    expect(() => transactionalBatch(options as never, work)).toThrow(InvalidOptionError);
  }
  expect(() => transactionalBatch({}, undefined as never)).toThrow(InvalidOptionError);
  expect(() => new MemoryJobs().handler(flow, transactionalBatch({}, work))).toThrow(InvalidOptionError);
});

forEachStore(app => {
  const submit = (count: number, optionsOf = (_: number) => ({}), definition: Pick<typeof book, 'create'> = book) =>
    app.jobs.submit(numbers(count).map(n => definition.create({ n }, optionsOf(n))));

  function recorder(options = {}, work: (batch: Batch) => unknown = () => {}) {
    const sizes: number[] = [];
    return { sizes, run: transactionalBatch(options, (_, batch: Batch) => (sizes.push(batch.length), work(batch))) };
  }

  test.each([{}, { concurrency: 1 }, { queues: { default: 1, mail: 2 } }])(
    'batches are full with %j',
    async options => {
      const { sizes, run } = recorder();
      const idle = numbers(200).map(n => app.jobs.handler(defineJob()({ name: `idle-${n}` }), () => {}));
      await submit(120);

      const result = await app.executor([app.jobs.handler(book, run), ...idle], options).runUntilIdle();

      expect(result.succeeded).toBe(120);
      expect(sizes.sort((a, b) => b - a)).toEqual([50, 50, 20]);
      expect(app.log.troubles).toEqual([]);
    },
  );

  test('the jobs of a wrapped handler share a transaction if they start together, but not across definitions', async () => {
    const { sizes, run } = recorder();
    await submit(4);
    await submit(3, undefined, other as never);

    await app.executor([book, other].map(each => app.jobs.handler(each, job => run(job)))).runUntilIdle();

    expect(sizes.sort((a, b) => b - a)).toEqual([4, 3]);
  });

  test.each([{ concurrency: 3 }, { queues: { default: 3, mail: 5 } }])(
    '%j bounds callbacks and handlers, with splits and many scopes',
    async options => {
      let [running, most] = [0, 0];
      const occupy = async () => {
        most = Math.max(most, ++running);
        await turns(5);
        running--;
      };
      const scopes: number[] = [];
      const { run } = recorder({ size: 10 }, async batch => {
        scopes.push(new Set(batch.map(job => job.scope)).size);
        await occupy();
        if (batch.length > 1) throw new Error('split');
      });
      await submit(40, n => ({ scope: `s${n % 8}` }));
      await submit(10, undefined, other as never);

      const result = await app
        .executor([app.jobs.handler(book, run), app.jobs.handler(other, occupy)], options)
        .runUntilIdle();

      expect(result.succeeded).toBe(50);
      expect(most).toBeLessThanOrEqual(3);
      expect(new Set(scopes)).toEqual(new Set([1]));
    },
  );

  test.each([null, 30])('a batch is not filled with jobs that would overtake others (queue limit %s)', async limit => {
    const order: unknown[] = [];
    const { run } = recorder({}, batch => order.push(batch.length));
    await app.jobs.queues.limit('default', limit);
    await submit(8, n => ({ priority: n < 3 ? 9 : 1 }));
    await app.jobs.submit(other.create({ n: 0 }, { priority: 5 }));
    const handlers = [
      app.jobs.handler(book, run),
      app.jobs.handler(other, job => job.transactional(async () => void order.push('other'))),
    ];

    await app.executor(handlers, { concurrency: 1 }).runUntilIdle();

    expect(order).toEqual([3, 'other', 5]);
  });

  test('a queue limit counts jobs, and its batches do not starve other definitions', async () => {
    const order: unknown[] = [];
    const { run } = recorder({ size: 4 }, batch => order.push(batch.length));
    await app.jobs.queues.limit('default', 4);
    for (const definition of [book, other, book]) {
      await submit(definition === book ? 4 : 1, undefined, definition as never);
      app.clock.advance(1);
    }
    const handlers = [
      app.jobs.handler(book, run),
      app.jobs.handler(other, job => job.transactional(async () => void order.push('other'))),
    ];
    await app.executor(handlers, { concurrency: 1 }).runUntilIdle();
    await app.jobs.queues.limit('default', 3);
    await submit(5);
    await app.executor(handlers, { concurrency: 1 }).runUntilIdle();

    expect(order).toEqual([4, 'other', 4, 3, 2]);
  });

  test('a batch has one job of each ordered key', async () => {
    const ordered = defineJob<{ n: number }>()({
      name: 'ordered',
      onInterrupt: 'requeue',
      limit: { key: ({ n }) => `k${n % 20}`, ordered: true },
    });
    const rounds: number[][] = [];
    const { run } = recorder({}, batch => rounds.push(batch.map(job => Math.floor(job.payload.n / 20))));
    await submit(60, undefined, ordered as never);

    await app.executor([app.jobs.handler(ordered, run)]).runUntilIdle();

    expect(rounds).toEqual(numbers(3).map(round => numbers(20).fill(round)));
    expect(app.log.troubles).toEqual([]);
  });

  test.each([{ concurrency: 3 }, { rate: { max: 3, per: '1h' as const } }])(
    'the limit %j holds, and is reported',
    async limit => {
      const limited = defineJob<{ n: number }>()({ name: 'limited', limit });
      const { sizes, run } = recorder();
      await submit(6, undefined, limited as never);

      await app.executor([app.jobs.handler(limited, run)], { concurrency: 1 }).runUntilIdle();

      expect(sizes).toEqual('rate' in limit ? [3] : [3, 3]);
      expect(app.log.of('batch_limited')).toMatchObject([{ name: 'limited', option: 'limit' }]);
    },
  );

  test('a batch has at most 4 MiB of payloads', async () => {
    const { sizes, run } = recorder();
    await app.jobs.submit(numbers(6).map(n => book.create({ n, text: 'é'.repeat(450_000) } as never)));

    await app.executor([app.jobs.handler(book, run)]).runUntilIdle();

    expect(sizes.sort((a, b) => b - a)).toEqual([4, 2]);
  });

  test('a slot claims no more large payloads than fit into its batch', async () => {
    const started: number[] = [];
    let count = 0;
    const { run } = recorder({ groupBy: () => (count++, '') }, () => started.push(count));
    await app.jobs.submit(numbers(6).map(n => book.create({ n, text: 'é'.repeat(450_000) } as never)));

    await app.executor([app.jobs.handler(book, run)], { concurrency: 1 }).runUntilIdle();

    expect(started).toEqual([4, 6]);
  });

  test('each job gets its own result, log and progress, and only one with an invalid result fails', async () => {
    const priced = defineJob<{ n: number }, unknown>()({ name: 'priced', result: true });
    const run = transactionalBatch<{ n: number }, unknown, object>({ size: 3 }, (_, batch) => {
      batch.forEach(job => (job.log(job.id), job.progress(job.payload.n)));
      return has(batch, 4) ? [] : batch.map(({ payload: { n } }) => ({ twice: n === 7 ? 1n : 2 * n }));
    });
    await submit(9, n => ({ id: `${n}` }), priced as never);

    await app.executor([app.jobs.handler(priced, run)]).runUntilIdle();

    const jobs = await Promise.all(numbers(9).map(n => app.jobs.get(priced, `${n}`)));
    expect(jobs).toMatchObject(
      numbers(9).map(n =>
        n === 4 || n === 7 ? { failureReason: 'result_invalid' } : { result: { twice: 2 * n }, progress: n },
      ),
    );
    expect(await app.jobs.logs('1')).toMatchObject([{ message: '1' }]);
  });

  test('the members of job.stageBatch() share a transaction, and their parent follows', async () => {
    const parent = defineWorkflow<object>()({ name: 'parent', steps: ['stage', 'all'] });
    const { sizes, run } = recorder();
    const handlers = [
      app.jobs.handler(book, run),
      app.jobs.handler(parent, async job => {
        await job.transactionalStep('stage', em =>
          job.stageBatch(
            em,
            'all',
            numbers(5).map(n => book.create({ n })),
          ),
        );
        await job.waitForBatch('all', { timeout: '1h' });
      }),
    ];
    await app.jobs.submit(parent.create({}));

    expect(await testJobs(app.jobs).drain({ handlers })).toMatchObject({ succeeded: 6 });
    expect(sizes).toEqual([5]);
  });

  test('an expired job leaves its batch, and the slot is freed', async () => {
    const expiring = defineJob<{ n: number }>()({ name: 'expiring', expiresAfter: '1m' });
    const { sizes, run } = recorder({ size: 3 });
    await submit(1, undefined, expiring as never);
    app.clock.advance(120_000);
    await submit(5, undefined, expiring as never);

    const result = await app.executor([app.jobs.handler(expiring, run)], { queues: { default: 1 } }).runUntilIdle();

    expect(result).toMatchObject({ succeeded: 5, failed: 1 });
    expect(sizes).toEqual([2, 3]);
  });

  test('drain() runs batches, blames only the job that throws, and counts each job towards its limit', async () => {
    const { sizes, run } = recorder({ size: 3 }, batch => has(batch, 4) && Promise.reject(new Error('no')));
    const handlers = [app.jobs.handler(book, run)];
    await submit(8, n => ({ id: `${n}` }));
    const kit = testJobs(app.jobs);

    await expect(kit.drain({ handlers, limit: 2 })).rejects.toMatchObject({ code: 'DRAIN_LIMIT' });
    expect(await kit.drain({ handlers })).toMatchObject({ succeeded: 5, failed: 1, errors: [{ id: '4' }] });
    expect(sizes).toEqual([2, 3, 1, 1, 1, 3]);
  });

  test('a batch counts as one slot in a stall report', async () => {
    const done = latch();
    const { sizes, run } = recorder({ size: 3, splitAfter: '1h' }, () => done.opened);
    await submit(4);
    await app.executor([app.jobs.handler(book, run)], { concurrency: 1, progressInterval: 10, lease: false }).start();
    await until(() => sizes.length === 1);

    await until(() => (app.clock.advance(10_000), app.log.of('slots_stalled').length > 0));
    done.open();

    expect(app.log.of('slots_stalled')[0]!.jobs).toHaveLength(1);
  });
});
