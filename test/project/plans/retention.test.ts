import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { resolveRetention } from '../../../src/core/attempts/executor-options.ts';
import type { Store } from '../../../src/core/contracts/store.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { Pruner } from '../../../src/executor/maintenance/pruner.ts';
import { defineJob, Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addJobs } from './rows.ts';

const [minute, day] = [60_000_000, 86_400_000_000];
const [history, periods, expired] = [36_000, 36, 30];
const definitions = Array.from({ length: 300 }, (_, n) =>
  defineJob<null>()({ name: `job-${n}`, retention: { succeeded: (1 + (n % periods) * 19) * 3_600_000 } }),
);

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  let orm: TestOrm;
  let now = Date.now() * 1000;
  const readings: Reading[] = [];

  beforeAll(async () => {
    orm = await database.create();
    const finished = (at: string) => ({ state: `'succeeded'`, attempt_count: 1, created_at: at, finished_at: at });
    await addJobs(orm, 'kept', history, finished(`${now} - i * ${29 * day} / ${history}`));
    await addJobs(orm, 'old', expired, { ...finished(`${now} - i * ${day / 2}`), name: `'job-0'` });
    await addJobs(orm, 'new', expired, { ...finished(`${now - 55 * minute} + i`), name: `'job-0'` });
    await database.analyze(orm);
    await database.measure(orm, reading => void readings.push(reading));
  }, 300_000);
  afterAll(() => dropOrm(orm));

  test('pruning reads the jobs that stay longer once a day, in pages, however many periods there are', async () => {
    const [clock, logger] = [{ now: () => now }, new Log()];
    const pruner = new Pruner({
      store: new Jobs({ orm, clock, logger, notifications: false }).store as Store,
      retention: resolveRetention(),
      handlers: { metadata: definitionsMetadata(definitions) },
      clockCheck: { trustedTime: async () => ({ at: now, isNow: true }) },
      clock,
      logger,
    });
    const turn = async () => {
      while ((await pruner.run(() => true)) === 'backlog');
      const costs = readings.splice(0).map(({ rows, cost }) => rows ?? cost);
      return { total: costs.reduce((sum, cost) => sum + cost), largest: Math.max(...costs) };
    };

    const first = await turn();
    now += 10 * minute;
    const second = await turn();

    expect(logger.of('pruned')).toMatchObject([{ jobs: expired }, { jobs: expired }]);
    expect(second.total).toBeLessThan(first.total / 5);
    // SQLite reports pages instead of rows.
    if (driver !== 'sqlite') {
      expect(first.largest).toBeLessThan(11_000);
      expect(first.total).toBeLessThan(2.5 * history);
    }
  }, 300_000);
});
