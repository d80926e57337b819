import { describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import { aClaim, aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aJobIn, aRunningJob, deleteAttempts, dueJobs, ended, keyOf, stored, succeeded } from './given.ts';

forEachDriver(driver => {
  const on = useJobs(driver);

  describe('a job resubmitted after a manual delete that left its attempt rows', () => {
    test('does not block another job: both are claimed', async () => {
      await leftovers('gone');
      await dueJobs(on, [aSubmission({ id: 'other' })]);

      const { attempts } = await on.store.claim(aClaim());

      expect(attempts.map(({ id, attempt }) => [id, attempt]).sort()).toEqual([
        ['gone', 1],
        ['other', 1],
      ]);
      expect((await on.store.settle(attempts.map(attempt => succeeded(attempt)))).map(({ answer }) => answer)).toEqual([
        'settled',
        'settled',
      ]);
      expect((await stored(on, { scope: '', id: 'gone' })).attempts).toMatchObject([
        { ordinal: 1, state: 'succeeded' },
      ]);
    });

    test('is claimed under a concurrency limit, and from a notified lane', async () => {
      await on.jobs.queues.limit('mail', 5);
      await leftovers('gone', 'mail');
      expect((await on.store.claim(aClaim())).attempts).toMatchObject([{ id: 'gone', attempt: 1 }]);

      await leftovers('told', 'letters');
      const lane = { queue: 'letters', name: 'mail.send', version: '1', priority: 0, count: 1 };
      expect((await on.store.claim(aClaim({ lanes: [lane] }))).attempts).toMatchObject([{ id: 'told', attempt: 1 }]);
    });

    test('is started by its key', async () => {
      await leftovers('gone');

      expect(await on.store.tryStart({ scope: '', id: 'gone' }, 'executor-1')).toMatchObject({ attempt: 1 });
    });

    test("does not remove another job's attempts", async () => {
      const retried = await aJobIn(on, 'failed', { id: 'retried' });
      await on.store.retry(retried, {});
      const running = await aRunningJob(on);
      await leftovers('gone');

      expect((await on.store.claim(aClaim())).attempts).toHaveLength(2);

      expect((await on.store.attempts(retried)).map(({ state }) => state)).toEqual(['failed', 'running']);
      expect((await on.store.attempts({ scope: '', id: 'gone' })).map(({ state }) => state)).toEqual(['running']);
      expect(await on.store.status([running])).toEqual(['active']);
    });
  });

  describe('a running job that 0.2.0 started, which has no attempt row', () => {
    const cancel = (attempt: Attempt) => on.store.cancel(keyOf(attempt), {});
    const recover = (attempt: Attempt) => on.store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' });
    const release = (attempt: Attempt) => on.store.release([attempt]);
    const recoverLapsed = async () => (await on.store.retire('executor-1'), on.store.recoverLapsed(10));

    test.each<[what: string, steps: Array<(attempt: Attempt) => Promise<unknown>>, state: string, history: string[]]>([
      ['is listed', [], 'running', ['running']],
      ['is recovered', [recover], 'queued', ['interrupted']],
      ['is recovered and claimed', [recover, () => on.store.claim(aClaim())], 'running', ['interrupted', 'running']],
      ['loses its executor', [recoverLapsed], 'interrupted', ['interrupted']],
      ['is released', [release], 'queued', []],
      ['fails', [attempt => on.store.settle([ended(attempt, 'failed')])], 'failed', ['failed']],
      ['is cancelled and ends', [cancel, attempt => on.store.settle([succeeded(attempt)])], 'cancelled', ['cancelled']],
      ['is cancelled and recovered', [cancel, recover], 'cancelled', ['cancelled']],
      ['is cancelled and released', [cancel, release], 'cancelled', ['cancelled']],
    ])('%s with a correct history', async (_, steps, state, history) => {
      const attempt = await aRunningJob(on);
      const first = { attempt: 1, executorId: 'executor-1', startedAt: new Date(attempt.startedAt / 1000) };
      await deleteAttempts(on.orm, attempt);
      on.clock.advance(5000);
      expect(await on.store.running({ limit: 10 })).toMatchObject([{ token: attempt.token }]);

      for (const step of steps) await step(attempt);

      expect(await on.store.get(keyOf(attempt))).toMatchObject({ state, attemptCount: history.length });
      expect(await on.store.attempts(keyOf(attempt))).toMatchObject(
        history.map((state, index) => (index === 0 ? { ...first, state } : { state })),
      );
    });
  });

  /** A queued job with the attempt rows of an earlier job that had the same identity. */
  async function leftovers(id: string, queue = 'default'): Promise<void> {
    const key = await aJobIn(on, 'failed', { id, queue });
    await on.orm.em.fork().execute(`delete from durable_job where id = ?`, [key.id]);
    await dueJobs(on, [aSubmission({ id, queue })]);
  }
});
