import { describe, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
import { withMysqlConnection } from '../support/mysql.ts';
import { dbNameOf, drivers, isMysql } from '../support/orm.ts';

for (const flavor of drivers.filter(isMysql)) {
  describe(`on ${flavor}`, () => {
    const on = useJobs(flavor);

    test('admin reads that wait for a locked table throw QueryTooSlowError, and bulk calls and other reads keep waiting', async () => {
      const { admin, deadLetters } = on.jobs;
      await on.jobs.submit(aSubmission({ id: 'a' }));

      await withMysqlConnection(flavor, async server => {
        await server.query(`lock tables ${dbNameOf(on.orm)}.durable_job write`);
        const job = on.jobs.get('a');
        const cancelled = admin.cancelAll({}, { limit: 'all', preview: true });

        const reads = await Promise.allSettled([
          admin.list({ text: 'x' }),
          admin.list({}, { order: 'due' }),
          admin.list({}, { order: 'ended' }),
          admin.find('a'),
          admin.lanes(),
          deadLetters.groups(),
        ]);
        await server.query('unlock tables');

        expect(reads).toMatchObject(reads.map(() => ({ reason: { code: 'QUERY_TOO_SLOW' } })));
        expect(reads[0]).toMatchObject({ reason: { operation: 'admin.list()' } });
        expect(await job).toMatchObject({ id: 'a' });
        expect(await cancelled).toEqual({ matched: 1, affected: 1 });
      });

      expect(await admin.find('a')).toHaveLength(1);
    });
  });
}
