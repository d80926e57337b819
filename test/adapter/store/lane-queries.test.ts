import { expect, test } from '@jest/globals';
import type { JobFilter } from '../../../src/core/contracts/job-queries.ts';
import { jobStates } from '../../../src/core/job/states.ts';
import { buildReport, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aJobIn } from './given.ts';
import { insertMany } from './many-jobs.ts';

const start = new Date('2030-01-01T00:00:00Z').getTime();
const filters: JobFilter[] = [
  {},
  { scope: 'acme' },
  { scope: 'nobody' },
  { scope: 'acme', states: ['failed', 'queued'] },
  { states: [] },
  { states: ['queued', 'queued'] },
  { states: ['awaiting', 'running', 'succeeded', 'failed', 'cancelled', 'interrupted'] },
  { states: ['queued'], names: ['mail.send'] },
  { states: ['queued', 'failed'], queues: ['slow'], names: ['mail.send', 'report.build'] },
  { states: ['queued'], queues: [] },
  { names: ['report.build'] },
  { reasons: ['permanent_error', 'shutdown'] },
  { recurringId: 'nightly' },
  { scope: 'acme', recurringId: 'nightly' },
  { createdFrom: new Date(start + 8000) },
  { createdBefore: new Date(start + 8000), scope: '' },
  { finishedFrom: new Date(start + 8000) },
  { states: ['failed', 'succeeded'], finishedBefore: new Date(start + 20_000) },
];

forEachDriver(driver => {
  const on = useJobs(driver);
  const count = (filter: JobFilter, upTo?: number) => on.jobs.admin.count(filter, upTo === undefined ? {} : { upTo });

  test('a bounded count matches a full count and stops at its limit', async () => {
    for (const state of jobStates) {
      await aJobIn(on, state);
      await aJobIn(on, state, { scope: 'acme', queue: 'slow' });
      await aJobIn(on, state, { scope: 'acme', definition: buildReport });
    }
    await on.orm.em.fork().execute(`update durable_job set recurring_id = 'nightly' where queue = 'slow'`);

    for (const filter of filters) {
      const { total } = await on.jobs.admin.counts(filter);

      expect([filter, await count(filter)]).toEqual([filter, { count: total, isMore: false }]);
      if (total > 1) {
        expect([filter, await count(filter, total)]).toEqual([filter, { count: total, isMore: false }]);
        expect([filter, await count(filter, total - 1)]).toEqual([filter, { count: total - 1, isMore: true }]);
      }
    }
    expect(filters.length).toBeGreaterThan(10);
  });

  test('a bounded count of rare jobs reports that there may be more, or finds all by scope or lane', async () => {
    await insertMany(on.orm, 'other', 10_010, { state: 'failed' });
    await insertMany(on.orm, 'waits', 10_010);
    const rare = { queue: 'rare', scope: 'acme' };
    await aJobIn(on, 'failed', rare);
    await aJobIn(on, 'queued', rare);

    expect(await count({ states: ['failed'], queues: ['rare'] })).toEqual({ count: 1, isMore: true });
    expect(await count({ states: ['failed'], queues: ['rare'], scope: 'acme' })).toEqual({ count: 1, isMore: false });
    expect(await count({ states: ['queued'], queues: ['rare'] })).toEqual({ count: 1, isMore: false });
    expect(await count({ states: ['queued'], names: ['mail.send'] })).toEqual({ count: 10_000, isMore: true });
  });

  test.each([0, 10_001, 1.5, Number.NaN, '5'])('a count limit of %p is rejected', async upTo => {
    await expect(count({}, upTo as number)).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'upTo' });
  });
});
