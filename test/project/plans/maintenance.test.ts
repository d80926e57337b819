import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { UnservedWarning } from '../../../src/executor/maintenance/unserved-warning.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { anExecutor, sendMail } from '../../support/builders.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import type { Reading } from './database.ts';
import { databases } from './databases/index.ts';
import { addOthersJobs } from './rows.ts';

const [queued, running] = [5000, 2000];

// The workload's allowances let the admin API count queued and running jobs, so it misses an executor that does the same.
describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ database }) => {
  let orm: TestOrm;
  let jobs: Jobs;
  let readings: Reading[] = [];
  const costly = () => readings.filter(({ cost }) => cost > database.slack).map(({ statement }) => statement);

  beforeAll(async () => {
    orm = await database.create();
    await addOthersJobs(orm, queued, running);
    await database.analyze(orm);
    await database.measure(orm, reading => void readings.push(reading));
    jobs = new Jobs({ orm, logger: new Log(), notifications: false });
  }, 300_000);
  beforeEach(() => void (readings = []));
  afterAll(() => dropOrm(orm));

  test('the check for unserved jobs counts only the jobs that it warns about', async () => {
    const metadata = { definitions: [{ name: 'mail.send', version: '1' }], queues: null };
    await jobs.store.register(anExecutor({ leaseUntil: (Date.now() + 3_600_000) * 1000, metadata }));
    const logger = new Log();
    let now = Date.now() * 1000;
    const clock = { now: () => now };
    const warning = new UnservedWarning({ store: jobs.store, clock, logger, graceMs: 0 });

    await warning.run();
    expect(costly()).toHaveLength(1);
    readings = [];
    now += 3_600_000_000;
    await warning.run();

    expect(readings).not.toEqual([]);
    expect(costly()).toEqual([]);
    expect(logger.of('jobs_unserved')).toMatchObject([{ jobs: [{ name: 'nobody.knows', queued }] }]);
  });

  test('an executor reads the running jobs of other executors only to recover jobs and to prune executors', async () => {
    const handlers = [jobs.handler(sendMail, () => {})];

    await jobs.executor({ handlers, maintenanceInterval: '30m', lease: '1h', renewEvery: '20m' }).runUntilIdle();

    const needed = /as has_lapsed|e\.lease_until is not null|e\.state <> 'active'/;
    expect(readings).not.toEqual([]);
    expect(costly().filter(statement => !needed.test(statement))).toEqual([]);
  });
});
