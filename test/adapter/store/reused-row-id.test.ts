import { describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver, isMysql } from '../../support/orm.ts';
import { aRunningJob, keyOf, succeeded } from './given.ts';

const plain = (attempt: Attempt) => succeeded(attempt, { resultRef: null });

forEachDriver(driver => {
  // MySQL has no row ids.
  if (isMysql(driver)) return;

  const on = useJobs(driver);

  describe.each(['everything', 'job', 'nothing'] as const)('keeping %s', keep => {
    async function twoInOnePlace(): Promise<{ lost: Attempt; other: Attempt }> {
      const em = on.orm.em.fork();
      // Not `vacuum`: it frees no row id while an older transaction on the server might still see the row.
      const [place, empty] =
        driver === 'sqlite' ? ['rowid', 'delete from durable_job'] : ['ctid::text', 'truncate durable_job cascade'];
      const places = async () => em.execute(`select ${place} as place from durable_job`);
      await em.execute(empty);
      const lost = await aRunningJob(on, { keep });
      const before = await places();
      await em.execute(empty);
      const other = await aRunningJob(on, { keep });
      expect(await places()).toEqual(before);

      return { lost, other };
    }

    test('a lost attempt does not settle another job that reuses its row id', async () => {
      const { lost, other } = await twoInOnePlace();

      expect(await on.store.settle([plain(lost)])).toMatchObject([{ answer: 'lost' }]);

      expect(await on.store.get(keyOf(other))).toMatchObject({ state: 'running' });
    });

    test('a lost attempt and the attempt that reuses its row id get their own results in one batch', async () => {
      const { lost, other } = await twoInOnePlace();

      expect(await on.store.settle([plain(other), plain(lost)])).toMatchObject([
        { answer: 'settled' },
        { answer: 'lost' },
      ]);
    });
  });
});
