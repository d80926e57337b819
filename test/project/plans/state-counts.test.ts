import { describe, expect, test } from '@jest/globals';
import { createDashboard } from '../../../src/dashboard/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { dropOrm } from '../../support/orm.ts';
import type { Database } from './database.ts';
import { databases } from './databases/index.ts';
import { addJobs } from './rows.ts';

const pages = ['view=scheduled', 'view=retrying', 'view=failed&queue=default', 'view=failed&unscoped=yes'];

// The workload's tables are too small for this: its counts don't reach their limits.
describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ database }) => {
  test.each(['never analyzed', 'analyzed while empty', 'freshly analyzed'])(
    '%s: the tabs and their counts read no more beside 160,000 jobs than beside 44,000',
    async statistics => {
      const before = await costsOfPages(database, statistics, 11_000);
      const after = await costsOfPages(database, statistics, 40_000);

      const grown = pages.filter((_, index) => after[index]! > 1.5 * before[index]!);
      expect(Math.min(...before)).toBeGreaterThan(0);
      expect({ grown, before, after }).toEqual({ grown: [], before, after });
    },
    300_000,
  );
});

/** @param size the number of jobs of each of four kinds */
async function costsOfPages(database: Database, statistics: string, size: number): Promise<number[]> {
  const orm = await database.create();
  try {
    if (statistics === 'analyzed while empty') await database.analyze(orm);
    await addJobs(orm, 'due', size, {});
    await addJobs(orm, 'later', size, { next_run_at: `${(Date.now() + 3_600_000) * 1000} + i` });
    await addJobs(orm, 'awaiting', size, { state: `'awaiting'` });
    await addJobs(orm, 'failed', size, { state: `'failed'`, failure_reason: `'permanent_error'`, finished_at: 'i' });
    if (statistics === 'freshly analyzed') await database.analyze(orm);

    let cost = 0;
    await database.measure(orm, reading => void (cost += reading.rows ?? reading.cost));
    const costs = [];
    for (const page of pages) {
      // New `Jobs`, so that no counts are cached.
      const dashboard = createDashboard({ jobs: new Jobs({ orm, logger: new Log(), notifications: false }) });
      const request = new Request(`http://localhost/?page=jobs&${page}`);
      cost = 0;
      expect((await dashboard.fetch(request, { actor: 'ann', may: 'read', scopes: 'all' })).status).toBe(200);
      costs.push(cost);
    }

    return costs;
  } finally {
    await dropOrm(orm);
  }
}
