import { describe, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aJobIn } from '../store/given.ts';

const again = { scope: '', id: 'again' };

forEachDriver(driver => {
  const on = useJobs(driver);

  describe('a job resubmitted after a manual delete that left its dependency rows', () => {
    test('waits only for its new parents', async () => {
      await deletedChildOf(await aJobIn(on, 'interrupted'));
      const parent = await aJobIn(on, 'succeeded');

      const { job } = await on.jobs.submit(aSubmission({ ...again, after: [parent] }));

      expect(job.state).toBe('queued');
    });

    test('may wait for the same parent again', async () => {
      const parent = await aJobIn(on, 'queued');
      await deletedChildOf(parent);

      const { job } = await on.jobs.submit(aSubmission({ ...again, after: [parent] }));

      expect(job.state).toBe('awaiting');
    });
  });

  async function deletedChildOf(parent: { readonly scope: string; readonly id: string }): Promise<void> {
    await on.jobs.submit(aSubmission({ ...again, after: [parent] }));
    await on.orm.em.fork().execute(`delete from durable_job where id = ?`, [again.id]);
  }
});
