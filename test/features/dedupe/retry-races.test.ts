import { expect, test } from '@jest/globals';
import type { Jobs } from '../../../src/jobs.ts';
import { ended } from '../../adapter/store/given.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';
import { countLockWaits } from '../../support/lock-waits.ts';
import { until } from '../../support/until.ts';
import { active, change, Queue } from './queue.ts';

forEachConcurrentDriver(driver => {
  const on = useJobs(driver);

  test.each<[string, (jobs: Jobs, id: string) => Promise<unknown>, unknown]>([
    ['a retry', (jobs, id) => jobs.retry(id), 'duplicate'],
    ['a retry without children', (jobs, id) => jobs.retry(id, { children: false }), 'duplicate'],
    ['a bulk retry', jobs => jobs.deadLetters.retry({}, { limit: 'all' }), { matched: 1, affected: 0 }],
  ])('%s yields to a job of its key that commits meanwhile', async (_, retry, answer) => {
    const q = await Queue.on(on.orm);
    const attempt = await q.running(1, active);
    await q.settle(ended(attempt, 'failed'));

    const em = on.orm.em.fork();
    await em.begin();
    await q.jobs.stage(em, change(2, active));
    const retried = retry(q.jobs, attempt.id);
    await until(async () => (await countLockWaits(on.orm)) > 0);
    await em.commit();

    expect([await retried, await q.ofKey()]).toEqual([answer, ['queued:2']]);
  });

  test('a transaction can cancel the holder of a key and retry a job of that key', async () => {
    const q = await Queue.on(on.orm);
    const attempt = await q.running(1, active);
    await q.settle(ended(attempt, 'failed'));
    const holder = await q.submit(2, active);

    await on.orm.em.fork().transactional(async em => {
      expect(await q.jobs.in(em).retry(attempt.id)).toBe('duplicate');
      await q.jobs.in(em).cancel(holder);
      expect(await q.jobs.in(em).retry(attempt.id)).toBe('queued');
    });

    expect(await q.ofKey()).toEqual(['queued:1']);
  });
});
