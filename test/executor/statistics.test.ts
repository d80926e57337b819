import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import type { PeriodCounts } from '../../src/core/contracts/statistics-queries.ts';
import { AttemptStatistics } from '../../src/executor/maintenance/attempt-statistics.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { ManualClock } from './support/manual-clock.ts';
import { World } from './support/world.ts';

const work = defineJob<{ how: string }>()({ name: 'work', queue: 'heavy', retry: { base: '5m', jitter: 0 } });
const minute = 60_000;

forEachDriver(driver => {
  let clock: ManualClock;
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock: (clock = new ManualClock()) })));
  afterEach(() => world.close());

  const executor = (statistics: boolean) => {
    return world.executor(
      [
        world.jobs.handler(work, async job => {
          clock.advance(100);
          if (job.payload.how === 'transactional') await job.transactional(async () => {});
          if (job.payload.how === 'fail') throw new PermanentError('no');
          if (job.payload.how === 'retry') throw new Error('later');
        }),
      ],
      { concurrency: 1, statistics },
    );
  };
  const allEnded = async (count: number) => {
    await until(async () => (await world.jobs.admin.counts({ names: ['work'] })).total === count);
    await until(async () => (await world.jobs.admin.list()).jobs.every(({ attemptCount }) => attemptCount === 1));
    await until(async () => (await world.jobs.admin.count({ states: ['running'] })).count === 0);
  };

  test("a stop writes the executor's counts for every kind of outcome", async () => {
    const hows = ['return', 'transactional', 'fail', 'retry'];
    await world.jobs.submit(hows.map(how => work.create({ how })));
    const counting = executor(true);
    await counting.start();
    await allEnded(4);
    await counting.stop();

    const { total, definitions, periods } = await world.jobs.admin.statistics();

    expect(total).toMatchObject({ started: 4, succeeded: 2, failed: 1, retried: 1 });
    expect(total.runMs.p50).toBeGreaterThan(80);
    expect(total.runMs.p50).toBeLessThan(120);
    expect(definitions).toEqual([{ queue: 'heavy', name: 'work', version: '1', ...total }]);
    expect(periods).toHaveLength(37);
    expect(periods.at(-1)).toMatchObject({ started: 4 });
    expect(periods[0]).toMatchObject({ started: 0, waitMs: { p50: null } });
  });

  test('with `statistics: false` nothing is counted', async () => {
    await world.jobs.submit(work.create({ how: 'return' }));
    const silent = executor(false);
    await silent.start();
    await allEnded(1);
    await silent.stop();

    expect(await world.orm.em.fork().execute('select * from durable_job_statistics')).toEqual([]);
  });

  test('periods before the given one are pruned', async () => {
    const { store } = world.jobs;
    for (const since of [1, 2]) await store.writeStatistics({ since, executorId: 'e', definitions: [] });
    await store.pruneStatistics(2);
    expect(await store.statistics(0, 10)).toEqual([{ since: 2, executorId: 'e', definitions: [] }]);
  });
});

describe("an executor's statistics", () => {
  let clock: ManualClock;
  let written: PeriodCounts[];
  let statistics: AttemptStatistics;
  beforeEach(() => {
    clock = new ManualClock();
    written = [];
    statistics = new AttemptStatistics({
      store: { writeStatistics: async counts => void written.push(structuredClone(counts)) },
      options: { statistics: true },
      executorId: () => 'e',
      clock,
    });
  });
  const start = (name = 'a') => {
    const now = clock.now();
    const attempt = { queue: 'q', name, version: '1', scheduledFor: now, startedAt: now } as Attempt;
    statistics.started(attempt);
  };

  test('are written once a minute, and only where they changed', async () => {
    start();
    await statistics.flushIfDue();
    expect(written).toEqual([]);

    clock.advance(minute);
    await statistics.flushIfDue();
    await statistics.flushIfDue();
    clock.advance(minute);
    await statistics.flushIfDue();
    expect(written).toMatchObject([{ executorId: 'e', definitions: [{ name: 'a', started: 1 }] }]);

    start();
    clock.advance(5 * minute);
    start();
    await statistics.flushIfDue();
    expect(written.slice(1).map(({ since, definitions }) => [since - written[0]!.since, definitions[0]!.started])).toEqual([
      [0, 2],
      [5 * minute * 1000, 1],
    ]); // prettier-ignore
  });

  test('cover 100 definitions individually and the rest together', async () => {
    for (let index = 0; index < 103; index++) start(`work-${index}`);
    await statistics.close();

    expect(written[0]!.definitions).toHaveLength(101);
    expect(written[0]!.definitions.at(-1)).toMatchObject({ queue: null, name: null, version: null, started: 3 });
  });

  test('are written again after a failed write', async () => {
    let isRefusing = true;
    const writeStatistics = async (counts: PeriodCounts) => {
      if (isRefusing) throw new Error('no');
      written.push(counts);
    };
    statistics = new AttemptStatistics({ store: { writeStatistics }, options: { statistics: true }, executorId: () => 'e', clock });
    start();
    clock.advance(minute);

    await expect(statistics.flushIfDue()).rejects.toThrow('no');
    isRefusing = false;
    await statistics.close();

    expect(written).toHaveLength(1);
  }); // prettier-ignore
});

test('in-memory jobs have statistics too', async () => {
  const jobs = new MemoryJobs();
  const executor = jobs.executor({ handlers: [jobs.handler(work, () => {})] });
  await jobs.submit(work.create({ how: 'return' }));
  await executor.start();
  await until(async () => (await jobs.admin.count({ states: ['succeeded'] })).count === 1);
  await executor.stop();

  expect((await jobs.admin.statistics()).total).toMatchObject({ started: 1, succeeded: 1 });
  await expect(jobs.admin.statistics({ from: new Date('2030-01-02'), to: new Date('2030-01-01') })).rejects.toMatchObject({ option: 'from' });
}); // prettier-ignore
