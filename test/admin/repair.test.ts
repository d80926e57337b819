import { expect, test } from '@jest/globals';
import type { RepairOptions } from '../../src/index.ts';
import { aClaim, aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  test('a job claimed during a repair starts once, with the payload that the result reports', async () => {
    const repaired = aSubmission({ payload: { to: 'right' } });

    for (let round = 0; round < 50; round++) {
      const job = aSubmission({ payload: { to: 'wrong' } });
      await on.jobs.submit(job);

      const how = { repaired, priority: 1, ...(round % 2 === 0 && { actor: 'ann' }) };
      const [first, answer] = await Promise.all([on.store.claim(aClaim()), on.jobs.repair(job.id, how)]);
      const attempts = [...first.attempts, ...(await on.store.claim(aClaim())).attempts];

      expect(attempts).toMatchObject([{ id: job.id, payload: (answer === 'repaired' ? repaired : job).payload }]);
    }
  });

  test('a repair is rolled back with its transaction', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));

    const undone = on.orm.em.fork().transactional(async em => {
      throw new Error(await on.jobs.scope('').in(em).repair('a', { queue: 'slow' }));
    });

    await expect(undone).rejects.toThrow(/^repaired$/);
    expect(await on.jobs.get('a')).toMatchObject({ queue: 'default' });
  });

  test.each([undefined, { priority: 1.5 }, { queue: '' }, { payload: {} }, { repaired: {} }])(
    '%j is rejected',
    async how => {
      await expect(on.jobs.repair('a', how as RepairOptions)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    },
  );
});
