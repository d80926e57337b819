import { expect, test } from '@jest/globals';
import type { TestJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { inParallel, race, useSeveralJobs } from './contention.ts';
import { ended, keyOf, someRunningJobs } from './given.ts';

forEachDriver(driver => {
  const isSqlite = driver === 'sqlite';
  const [on, other] = useSeveralJobs(driver, 2) as [TestJobs, TestJobs];

  test.each(['retry', 'resurrect'] as const)('a %s races with marking as succeeded: exactly one wins', async call => {
    const attempts = await someRunningJobs(on, isSqlite ? 20 : 100);
    await on.store.settle(attempts.map(attempt => ended(attempt, 'interrupted')));

    await inParallel(attempts.map(keyOf), isSqlite ? 1 : 4, async (key, round) => {
      const met = await race(
        round,
        () => on.store[call](key, {}),
        () => other.store.markSucceeded(key, { resultRef: 'mail/7' }),
      );

      const { state, resultRef } = (await on.store.get(key))!;
      expect([...met, state, resultRef]).toEqual(
        met[1] === 'marked'
          ? ['succeeded', 'marked', 'succeeded', 'mail/7']
          : ['queued', 'not_finished', 'queued', null],
      );
    });
  });
});
