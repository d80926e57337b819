import { expect, test } from '@jest/globals';
import { firstLimitOf, nextLimitOf } from '../../../src/adapter/store/lane-queries.ts';
import { anExecutor, someSubmissions, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { insertMany } from './many-jobs.ts';
import { StatementLog } from './statement-log.ts';

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);

  test('each of many lanes is listed once, whatever characters its name contains', async () => {
    const names = ['a', 'a b', 'A', 'ä', '"a"', "a'b", '[1]', 'a\\', '日本', '😀', ' '];
    await insertMany(on.orm, 'x', 1200, { queue: `'tenant-' || i` });
    await on.jobs.submit(names.flatMap(queue => someSubmissions(2, { queue })));

    const lanes = await on.jobs.admin.lanes();

    expect(lanes).toHaveLength(1200 + names.length);
    expect(new Set(lanes.map(({ queue }) => queue)).size).toBe(1200 + names.length);
    expect(lanes.filter(({ due }) => due === 2).map(({ queue }) => queue)).toEqual([...names].sort());
  });

  test('counts of large lanes are bounded, and reported as such', async () => {
    await insertMany(on.orm, 'big', 10_001, { queue: `'big'` });
    await insertMany(on.orm, 'full', 10_000, { queue: `'full'` });
    await insertMany(on.orm, 'later', 10_001, { queue: `'later'`, nextRunAt: 'i + 9000000000000000' });
    await on.jobs.submit(someSubmissions(3, { queue: 'small' }));
    await on.orm.em.fork().execute('delete from durable_executor');

    expect(await on.jobs.admin.lanes()).toMatchObject([
      { queue: 'big', due: 10_000, hasMoreDue: true, scheduled: 0, hasMoreScheduled: false },
      { queue: 'full', due: 10_000, hasMoreDue: false },
      { queue: 'later', due: 0, hasMoreDue: false, scheduled: 10_000, hasMoreScheduled: true },
      { queue: 'small', due: 3, hasMoreDue: false },
    ]);
    const lag = await on.jobs.admin.lag();
    expect(lag.map(({ queue, due, isMore }) => [queue, due, isMore])).toEqual([
      ['big', 10_000, true],
      ['full', 10_000, undefined],
      ['small', 3, undefined],
    ]);
    const unknown = await on.jobs.admin.unknown();
    expect(unknown.map(({ queue, queued, isMore }) => [queue, queued, isMore])).toEqual([
      ['big', 10_000, true],
      ['full', 10_000, undefined],
      ['later', 10_000, true],
      ['small', 3, undefined],
    ]);
  });

  test('lanes are counted exactly when their total is below the limit', async () => {
    await insertMany(on.orm, 'x', 40_000, { queue: `'tenant-' || (i % 200)` });

    const lanes = await on.jobs.admin.lanes();

    expect(lanes).toHaveLength(200);
    expect(lanes.every(({ due, hasMoreDue }) => due === 200 && !hasMoreDue)).toBe(true);
  });

  test('unknown() counts no jobs in lanes that are served', async () => {
    await on.jobs.submit([...someSubmissions(3, { queue: 'served' }), ...someSubmissions(2, { queue: 'forgotten' })]);
    await on.orm.em.fork().execute('delete from durable_executor');
    await on.store.register(anExecutor({ metadata: { queues: ['served'] } }));

    const statements = await log.of(async () => {
      expect(await on.jobs.admin.unknown()).toMatchObject([{ queue: 'forgotten', queued: 2 }]);
    });

    expect(statements.filter(statement => statement.includes(`'forgotten'`))).toHaveLength(1);
    expect(statements.join()).not.toContain(`'served'`);
  });

  if (driver === 'postgresql') {
    test('the statements of one read share a transaction', async () => {
      await insertMany(on.orm, 'x', 1000);

      const statements = await log.of(() => on.jobs.admin.lanes());

      expect(statements.map(statement => /^(with|select|commit)\b/.exec(statement.trim())?.[0])).toEqual([
        undefined, 'select', 'with', 'with', 'commit',
      ]); // prettier-ignore
    });
  }

  test('a backlog query whose caller gave up sends no further statements', async () => {
    await on.jobs.submit(someSubmissions(3));
    const late = new AbortController();

    const statements = await log.of(async () => {
      const backlog = on.store.backlog(late.signal);
      late.abort();
      await expect(backlog).rejects.toThrow(/aborted/);
    });

    expect(statements).toHaveLength(1);
  });

  test('lag() and unknown() cover more lanes than lanes() lists', async () => {
    await insertMany(on.orm, 'x', 10_001, { queue: `'tenant-' || i` });
    await on.orm.em.fork().execute('delete from durable_executor');

    expect(await on.jobs.admin.lanes()).toHaveLength(10_000);
    expect(await on.jobs.admin.lag()).toHaveLength(10_001);
    expect(await on.jobs.admin.unknown()).toHaveLength(10_001);
  });
});

test.each([1, 3, 99, 2500, 10_000])('%i lanes with any number of jobs count no more than 100,000 of them', lanes => {
  const limit = firstLimitOf(lanes, 10_000);
  const cut = { due: limit, hasMoreDue: true, scheduled: limit, hasMoreScheduled: true, firstDueAt: 0 };
  const nextLimit = nextLimitOf(
    Array.from({ length: lanes }, () => ({ queue: '', name: '', version: '', priority: 0, ...cut })),
    10_000,
  );

  expect(2 * lanes * (limit + nextLimit)).toBeLessThanOrEqual(100_000);
  expect(limit).toBeGreaterThan(0);
});
