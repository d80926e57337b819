import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { Keep } from '../../../src/core/job/option-checks.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { aClaim, anExecutor, useJobs, type TestJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import {
  aDueJob,
  aJobIn,
  aRunningJob,
  countJobs,
  ended,
  setColumns,
  someRunningJobs,
  stored,
  succeeded,
  type StoredRow,
} from './given.ts';
import { insertMany } from './many-jobs.ts';

// Row states that no call produces, but a manual edit can.

forEachDriver(driver => {
  const on = useJobs(driver);

  test('an attempt whose job was reset manually is reported as ended', async () => {
    const attempt = await aRunningJob(on);
    await setColumns(on.orm, attempt, { state: 'queued', attempt_token: null, executor_id: null });

    expect(await on.store.status([attempt])).toEqual(['ended']);
  });

  test('jobs held by a deleted executor count as unleased, like those of a stopped one', async () => {
    for (const id of ['leased', 'stopped', 'deleted']) {
      await on.store.register(anExecutor({ id, leaseUntil: id === 'stopped' ? null : 1 }));
      await on.store.tryStart(await aDueJob(on, { id }), id);
    }
    await on.store.retire('stopped');
    await on.orm.em.fork().execute(`delete from durable_executor where id = 'deleted'`);

    const running = await on.store.running({ unleased: true, limit: 10 });

    expect(running.map(({ executorId }) => executorId).sort()).toEqual(['deleted', 'stopped']);
  });

  test.each(['job', 'nothing'] as const)(
    "an attempt lost in a failover does not mistake the next attempt's success for its own, keeping %s",
    async keep => {
      const [lost] = await someRunningJobs(on, 1, { keep });
      const unstarted = { state: 'queued', attempt_token: null, executor_id: null, attempt_count: 0, revision: 1 };
      await setColumns(on.orm, lost!, unstarted);
      const [next] = (await on.store.claim(aClaim())).attempts;
      await on.store.settle([succeeded(next!, { resultRef: null })]);

      expect(await on.store.settle([succeeded(lost!, { resultRef: null })])).toEqual([{ answer: 'lost' }]);
    },
  );

  describe('without the CHECK constraints', () => {
    withoutQueuedCheck(on);

    test.each<[what: string, columns: StoredRow]>([
      ['whose attempts are exhausted', { attempt_count: 3 }],
      ['with a cancel request', { cancel_requested_at: 1 }],
    ])('a queued job %s is not started', async (_, columns) => {
      const key = await aDueJob(on, { maxAttempts: 3 });
      await setColumns(on.orm, key, columns);
      const before = await stored(on, key);

      expect(await on.store.tryStart(key, 'executor-1')).toBeNull();

      expect(await stored(on, key)).toEqual(before);
    });

    test.each([
      ['failed', 'attempts_exhausted'],
      ['cancelled', 'cancel_requested'],
    ] as const)(
      'a %s job that was queued again is set aside with a warning, and its child with it',
      async (state, failureReason) => {
        const log = new Log();
        const { store } = new Jobs({ orm: on.orm, clock: on.clock, logger: log });
        const key = await aJobIn(on, state, { maxAttempts: state === 'failed' ? 1 : 3 });
        await setColumns(on.orm, key, { state: 'queued' });
        const child = await aDueJob(on, { after: [key] });
        const good = await aDueJob(on);

        expect((await store.claim(aClaim({ limit: 1 }))).attempts).toMatchObject([good]);

        expect(await store.get(key)).toMatchObject({ state, failureReason, attemptCount: 1 });
        expect(await store.get(child)).toMatchObject({ state: 'cancelled' });
        expect(log.entries).toMatchObject([
          { level: 'warn', event: 'jobs_set_aside', count: 1, jobs: [{ ...key, state }] },
        ]);
      },
    );

    test.each<StoredRow>([{ attempt_count: 3 }, { cancel_requested_at: 1 }])(
      'a claim does not start a queued job with %j behind another',
      async columns => {
        const good = await aDueJob(on);
        await setColumns(on.orm, await aDueJob(on, { maxAttempts: 3 }), columns);

        expect((await on.store.claim(aClaim())).attempts).toMatchObject([good]);
      },
    );

    test('thousands of invalid jobs block neither their lane nor a limited queue next to a busy one', async () => {
      const { store } = new Jobs({ orm: on.orm, clock: on.clock, logger: new Log() });
      await insertMany(on.orm, 'spent', 2500, { queue: `'capped'` });
      await on.orm.em.fork().execute('update durable_job set attempt_count = attempt_limit');
      await on.jobs.queues.limit('capped', 1);
      const good = [await aDueJob(on, { queue: 'capped' }), await aDueJob(on)];

      expect((await store.claim(aClaim({ limit: 2 }))).attempts).toMatchObject(good);

      expect(await countJobs(on, 'failed')).toBe(2500);
    });

    describe.each(['cancelled', 'queued'])('a running job that was set to %s, and has kept its token', state => {
      const plain = (attempt: Attempt) => on.store.settle([succeeded(attempt, { resultRef: null })]);

      test.each<[what: string, write: (attempt: Attempt) => Promise<unknown>, answer: unknown, keep: Keep]>([
        ['a plain success', plain, { answer: 'lost' }, 'everything'],
        ['a success that would delete it', plain, { answer: 'lost' }, 'nothing'],
        ['a failure', attempt => on.store.settle([ended(attempt, 'failed')]), { answer: 'lost' }, 'everything'],
        [
          'progress',
          ref => on.store.progress([{ ...ref, value: 5, message: null }]),
          { status: 'ended', written: false },
          'everything',
        ],
        ['a release', attempt => on.store.release([attempt]), 'lost', 'everything'],
        [
          'a recovery',
          attempt => on.store.recover([attempt], { requeue: 'always', reason: 'shutdown' }),
          'lost',
          'everything',
        ],
      ])('is not changed by %s', async (_, write, answer, keep) => {
        const [attempt] = await someRunningJobs(on, 1, { keep });
        await setColumns(on.orm, attempt!, { state });
        const before = await stored(on, attempt!);

        expect(await write(attempt!)).toEqual([answer]);

        expect(await stored(on, attempt!)).toEqual(before);
      });
    });
  });
});

/** Drops the CHECK on queued jobs, to test that the statements enforce the rule themselves. PostgreSQL has none. */
function withoutQueuedCheck(on: TestJobs): void {
  const ignoreChecks = async (value: 'on' | 'off') => {
    if (on.driver === 'sqlite') await on.orm.em.execute(`pragma ignore_check_constraints = ${value}`);
  };

  beforeAll(() => ignoreChecks('on'));
  afterAll(() => ignoreChecks('off'));
}
