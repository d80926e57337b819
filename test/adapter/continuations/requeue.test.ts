import { expect, test } from '@jest/globals';
import { aSubmission, someSubmissions } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { race, useSeveralJobs } from '../store/contention.ts';
import { aRunningJob, keyOf, outcomes } from '../store/given.ts';

const rounds = 20;

forEachDriver(driver => {
  const [one, other] = useSeveralJobs(driver, 2) as [ReturnType<typeof useSeveralJobs>[0], ReturnType<typeof useSeveralJobs>[0]];

  test('a child requeued while another of its parents fails is cancelled again, not left waiting', async () => {
    for (let round = 0; round < rounds; round++) {
      const [failed, running] = [await aRunningJob(one), await aRunningJob(one)];
      const child = aSubmission({ after: [keyOf(failed), keyOf(running)] });
      const below = aSubmission({ after: [child] });
      await one.store.submit([child, below]);
      await one.store.settle([outcomes.failed(failed)]);

      await race(
        round,
        () => one.store.returnFamily(keyOf(failed), { budget: 'rest' }),
        () => other.store.settle([outcomes.failed(running)]),
      );

      const states = await Promise.all([child, below].map(async job => (await one.store.get(keyOf(job)))!.state));
      expect(states).toEqual(['cancelled', 'cancelled']);
    }
  });

  test('two parents requeued concurrently both succeed, and a repeated call requeues their shared child', async () => {
    for (let round = 0; round < rounds; round++) {
      const parents = [await aRunningJob(one), await aRunningJob(one)] as const;
      const children = someSubmissions(10, { after: parents.map(keyOf) });
      const below = children.map(child => aSubmission({ after: [child] }));
      await one.store.submit([...children, ...below]);
      await one.store.settle(parents.map(outcomes.failed));

      const bringBack = (on: typeof one, parent: (typeof parents)[number]) => on.store.returnFamily(keyOf(parent), { budget: 'rest' });
      await race(round, () => bringBack(one, parents[0]), () => bringBack(other, parents[1]));
      await bringBack(one, parents[0]);

      const states = await Promise.all([...children, ...below].map(async job => (await one.store.get(keyOf(job)))!.state));
      expect(new Set(states)).toEqual(new Set(['awaiting']));
    }
  });
}); // prettier-ignore
