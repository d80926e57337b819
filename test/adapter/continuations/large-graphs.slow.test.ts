import { expect, test } from '@jest/globals';
import { sql, values } from '../../../src/adapter/sql/statement.ts';
import { aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  test('500 jobs that each wait for the same 100 are stored, and cancelled with one of them', async () => {
    const parents = Array.from({ length: 100 }, () => aSubmission());
    const children = Array.from({ length: 500 }, () => aSubmission({ after: parents }));

    await on.jobs.submit([...parents, ...children]);
    expect((await on.jobs.admin.counts()).byState).toMatchObject({ queued: 100, awaiting: 500 });

    await on.jobs.cancel(parents[0]!.id);
    expect((await on.jobs.admin.counts()).byState).toMatchObject({ queued: 99, cancelled: 501 });
  });

  test('more children than fit in one statement are stored, and cancelled with their parent', async () => {
    const parent = aSubmission();
    await on.jobs.submit([parent, ...Array.from({ length: 11_000 }, () => aSubmission({ after: [parent] }))]);

    await on.jobs.cancel(parent.id);

    expect((await on.jobs.admin.counts()).byState).toMatchObject({ awaiting: 0, cancelled: 11_001 });
  });

  if (driver === 'postgresql') {
    test('a large call scans no table that was last analyzed with pages and no visible rows', async () => {
      const submissions = () =>
        Array.from({ length: 2500 }, (_, index) => aSubmission({ id: `job-${index}`, uniqueKey: `key-${index}` }));
      const em = on.orm.em.fork();
      await on.jobs.submit(Array.from({ length: 2500 }, () => aSubmission()));
      await em.execute('delete from durable_job');
      await em.execute('vacuum (analyze, truncate false) durable_job');

      const scanned = await em.transactional(async tx => {
        const rowsScanned = async () => {
          const [row] = await tx.execute(`
            select sum(pg_stat_get_xact_tuples_returned(oid)) as n from pg_class
            where oid = 'durable_job'::regclass or oid in (select indexrelid from pg_index where indrelid = 'durable_job'::regclass)
          `);
          return Number(row!.n);
        };
        const before = await rowsScanned();
        await on.jobs.stage(tx, submissions());
        return (await rowsScanned()) - before;
      });

      expect(scanned).toBeLessThan(2500);
    });
  }
});

test('a statement can bind more values than a function call can take as arguments', () => {
  const rows = Array.from({ length: 200_000 }, (_, index) => [index]);

  expect(sql`select * from (${values(rows)})`.params).toHaveLength(rows.length);
});
