import { expect, test } from '@jest/globals';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { closeOrm, dbNameOf, openOrm } from '../../support/orm.ts';
import { change, replacing } from './queue.ts';

forEachConcurrentDriver(driver => {
  const on = useJobs(driver);
  const states = () => on.orm.em.fork().execute('select state from durable_job where finished_at is null');

  test.each([
    ['the commits of a busy key share a merge', undefined, 2],
    ['if a hook may select a tenant, each commit has a merge of its own', false, 4],
  ])('%s', async (_, sharedStatements, total) => {
    let merges = 0;
    const logger = (line: string) => void (merges += Number(line.includes('dedupe_hash in (')));
    // With one connection, all four transactions commit before the first merge begins.
    const config = { dbName: dbNameOf(on.orm), pool: { min: 1, max: 1 }, debug: true, logger };
    await using cleanups = new AsyncDisposableStack();
    const orm = cleanups.adopt(await openOrm(driver, jobEntities, config), closeOrm);
    const log = new Log();
    const jobs = new Jobs({ orm, logger: log, notifications: false, sharedStatements }) as Jobs;
    await jobs.submit(change(0, replacing));
    merges = 0;

    await Promise.all(
      [1, 2, 3, 4].map(rev => orm.em.fork().transactional(em => jobs.stage(em, change(rev, replacing)))),
    );

    expect([merges, await states(), log.troubles]).toEqual([total, [{ state: 'queued' }], []]);
  });

  test('a submission returns only after its merge, so cancelling it leaves no replaced job', async () => {
    const submit = (rev: number) => on.jobs.submit(change(rev, replacing));

    for (let round = 0; round < 5; round++) {
      await Promise.all([1, 2, 3].map(submit));
      const { job } = await submit(4);
      await on.jobs.cancel(job.id);

      expect(await states()).toEqual([]);
    }
  });
});
