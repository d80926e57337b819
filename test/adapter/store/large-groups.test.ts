import { expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { keyOf, someRunningJobs, stored } from './given.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  test('one status call returns the status of a thousand attempts, in input order', async () => {
    const attempts = await someRunningJobs(on, 1000);
    const cancelled = attempts[500]!;
    await on.store.cancel(keyOf(cancelled), {});

    const statuses = await on.store.status(attempts);

    expect(statuses).toEqual(attempts.map(attempt => (attempt === cancelled ? 'cancel_requested' : 'active')));
  });

  test('payloads of a million bytes are stored whole, several in one batch, and are recognised', async () => {
    const payload = 'é'.repeat(499_999);
    const batch = [aSubmission({ payload }), aSubmission({ payload }), aSubmission({ payload })];

    await on.store.submit(batch);

    for (const submission of batch) expect((await stored(on, submission)).job!.payload).toBe(`"${payload}"`);
    expect((await on.store.submit(batch)).map(({ matched }) => matched)).toEqual(batch.map(() => 'identity'));
  });
});
