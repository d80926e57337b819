import { expect, test } from '@jest/globals';
import { defineJob, transactionalBatch, type JobMiddleware } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { forSeeds } from '../../support/property.ts';
import { until } from '../../support/until.ts';
import { book, has, numbers, type Batch } from './support.ts';

const other = defineJob<{ n: number }>()({ name: 'other' });
/** Without polling, a missing wake-up makes a test hang. */
const quiet = { pollInterval: '1d', drainTimeout: 0, abortGrace: 0 } as const;

test.each([{ concurrency: 3 }, { queues: { default: 3 } }])(
  "a tenant's slow batch holds one slot of %j, although its jobs were claimed for all",
  async options => {
    const jobs = new MemoryJobs({ logger: new Log() });
    const done = latch();
    let others = 0;
    const run = transactionalBatch({ size: 3, splitAfter: '1h' }, (_, batch: Batch) => has(batch, 0) && done.opened);
    const handlers = [jobs.handler(book, run), jobs.handler(other, () => (others++, done.opened))];
    await jobs.submit(numbers(9).map(n => book.create({ n }, { scope: `s${n % 3}`, priority: 1 })));
    await jobs.submit(numbers(3).map(n => other.create({ n })));
    const executor = jobs.executor({ handlers, ...quiet, ...options });

    await executor.start();
    await turns(200);
    await executor.stop();

    expect(others).toBe(2);
  },
);

test('jobs that middleware admits one at a time wait for each other only once', async () => {
  const jobs = new MemoryJobs({ logger: new Log() });
  const begun = latch();
  let calls = 0;
  let last: ReturnType<JobMiddleware<unknown>> = Promise.resolve();
  const mutex: JobMiddleware<unknown> = (_, next) => (last = last.then(next));
  const run = transactionalBatch({ groupBy: () => '' }, () => (calls++, begun.open()));
  await jobs.submit(numbers(10).map(n => book.create({ n })));
  const executor = jobs.executor({ handlers: [jobs.handler(book, run)], middleware: [mutex], ...quiet });

  await executor.start();
  await begun.opened;
  await turns(100);
  await executor.stop();

  expect(calls).toBe(10);
});

test('no mix of groups, splits, cancellations and middleware leaks or adds a slot', () =>
  forSeeds(40, async random => {
    const jobs = new MemoryJobs({ logger: new Log() });
    const [slots, size, scopes, count] = [random.integer(1, 4), random.integer(2, 6), random.integer(1, 8), 40];
    const done = latch();
    let [running, most] = [0, 0];
    const occupy = async (work = turns(random.integer(0, 6))) => {
      most = Math.max(most, ++running);
      await work;
      running--;
    };
    const keyOf = (n: number) => ({ id: `${n}`, scope: `s${n % scopes}` });
    const run = transactionalBatch({ size, groupBy: () => (random.chance(0.1) ? null : '') }, async () => {
      const { scope, id } = keyOf(random.integer(0, count - 1));
      if (random.chance(0.2)) await Promise.allSettled([jobs.scope(scope).cancel(id)]);
      await occupy();
      if (random.chance(0.2)) throw new Error('no');
    });
    const executor = jobs.executor({
      handlers: [
        jobs.handler(book, run),
        jobs.handler(other, ({ payload }) => occupy(payload.n < 0 ? done.opened : undefined)),
      ],
      middleware: random.chance(0.5) ? [] : [(_, next) => turns(random.integer(0, 4)).then(next)],
      ...(random.chance(0.5) ? { concurrency: slots } : { queues: { default: slots, mail: 2 } }),
      ...quiet,
    });
    await jobs.submit(numbers(count).map(n => (random.chance(0.2) ? other : book).create({ n }, keyOf(n))));

    await executor.start();
    try {
      for (const { scope, id } of numbers(count).map(keyOf)) {
        await until(async () => (await jobs.scope(scope).get(id))!.finishedAt !== null);
      }
      await jobs.submit(numbers(slots + 1).map(() => other.create({ n: -1 })));
      await until(() => running >= slots);
      await turns(20);

      expect(most).toBe(slots);
    } finally {
      done.open();
      await executor.stop();
    }
  }));
