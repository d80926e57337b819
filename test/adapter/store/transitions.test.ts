import { describe, expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { storeInterruptedBy } from './contention.ts';
import { aDueJob, aRunningJob, ended, keyOf, rescheduled, setColumns, start, stored } from './given.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  test('rescheduling a job with no attempts left throws, after the rest of the batch is written', async () => {
    const [spent, other] = [await aRunningJob(on, { maxAttempts: 1 }), await aRunningJob(on)];
    const before = await stored(on, spent);

    await expect(on.store.settle([rescheduled(spent), rescheduled(other)])).rejects.toThrow('has no attempts left');

    expect(await stored(on, spent)).toEqual(before);
    expect(await on.store.get(keyOf(other))).toMatchObject({ state: 'queued' });
  });

  // SQLite holds its write lock from the read to the write.
  if (driver === 'postgresql') {
    describe('a job that changes between the read and the write of a transition', () => {
      test('is cancelled if a cancel request arrived', async () => {
        const attempt = await aRunningJob(on);
        const store = storeInterruptedBy(on, () => on.store.cancel(keyOf(attempt), {}));

        expect(await store.settle([rescheduled(attempt)])).toEqual([{ answer: 'settled', state: 'cancelled' }]);
      });

      test('is cancelled if SQL that leaves the revision alone added a cancel request', async () => {
        const attempt = await aRunningJob(on);
        const store = storeInterruptedBy(on, () => setColumns(on.orm, keyOf(attempt), { cancel_requested_at: 1 }));

        expect(await store.settle([rescheduled(attempt)])).toEqual([{ answer: 'settled', state: 'cancelled' }]);
      });

      test('is left to the attempt that took it over', async () => {
        const attempt = await aRunningJob(on);
        const store = storeInterruptedBy(on, async () => {
          await on.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' });
          await start(on, keyOf(attempt));
        });

        expect(await store.settle([ended(attempt, 'failed')])).toEqual([{ answer: 'lost' }]);
        expect(await on.store.get(keyOf(attempt))).toMatchObject({ state: 'running', attemptCount: 2 });
      });

      test('gets a cancel request instead of being cancelled if it was started', async () => {
        const key = await aDueJob(on);
        const store = storeInterruptedBy(on, () => start(on, key));

        expect(await store.cancel(key, { actor: 'ann' })).toBe('requested');
        expect((await on.jobs.admin.audit({})).entries).toMatchObject([{ action: 'cancel', answer: 'requested' }]);
      });

      test('is left alone if it no longer matches onlyIf', async () => {
        const key = await aDueJob(on);
        const store = storeInterruptedBy(on, () => on.store.repair(key, { queue: 'other' }));

        expect(await store.cancel(key, { onlyIf: { queues: ['default'] } })).toBe('not_found');
        expect(await on.store.get(key)).toMatchObject({ state: 'queued' });
      });

      test('has its new child resolved', async () => {
        const parent = await aRunningJob(on);
        const child = aSubmission({ after: [keyOf(parent)] });
        const store = storeInterruptedBy(on, () => on.store.submit([child]));

        await store.settle([ended(parent, 'failed')]);

        expect(await on.store.get(child)).toMatchObject({ state: 'cancelled' });
      });
    });
  }
});
