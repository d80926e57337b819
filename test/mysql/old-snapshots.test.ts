import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import type { StageResult, Submission } from '../../src/index.ts';
import { aJobIn, aRunningJob, ended, succeeded } from '../adapter/store/given.ts';
import { openJobs, useJobs, type TestJobs } from '../support/builders.ts';
import { closeOrm } from '../support/orm.ts';
import { afterSnapshot, aJob, forEachServer, forkOf, keyOf, withRival } from './staging-world.ts';

const scope = 'shop';
const brief = ({ job, matched }: StageResult) => `${job.id} ${matched}`;

forEachServer(server => {
  const on = useJobs(server);
  const shop = () => on.jobs.scope(scope);
  const stateOf = async (id: string) => (await shop().get(id))?.state;
  const stageAfter = (change: () => Promise<unknown>, submissions: Submission[]) =>
    afterSnapshot(on, change, em => on.jobs.stage(em, submissions));
  /** Locking the job without waiting succeeds only if no other transaction has any lock on it. */
  const isLocked = (id: string) =>
    withRival(on, async rival => {
      const free: unknown[] = await rival.execute(
        'select id from durable_job force index (primary) for update skip locked',
      );
      return !free.some(row => (row as { id: string }).id === id);
    });

  describe('stage() in an old snapshot', () => {
    test.each([
      ['an id', [aJob('a')], ['a identity']],
      ['a unique key', [aJob('x', { dedupe: { key: 'k' } })], ['b uniqueKey']],
      [
        'both in a batch',
        [aJob('n'), aJob('x', { dedupe: { key: 'k' } }), aJob('a')],
        ['n none', 'b uniqueKey', 'a identity'],
      ],
    ])('returns the job that was committed since with %s', async (_, submissions, expected) => {
      const results = await stageAfter(
        () => on.jobs.submit([aJob('a'), aJob('b', { dedupe: { key: 'k' } })]),
        submissions,
      );

      expect(results.map(brief)).toEqual(expected);
      expect(await Promise.all(results.map(({ job }) => shop().get(job.id)))).toEqual(results.map(({ job }) => job));
    });

    test('refuses a different request with an id that was committed since, and keeps none of the batch', async () => {
      await afterSnapshot(
        on,
        () => on.jobs.submit(aJob('a', {}, 'other')),
        em =>
          expect(on.jobs.stage(em, [aJob('a'), aJob('b')])).rejects.toMatchObject({ code: 'JOB_IDENTITY_CONFLICT' }),
      );

      expect(await stateOf('b')).toBeUndefined();
    });

    test('creates the job if the holder of its unique key has finished since', async () => {
      const holder = await aRunningJob(on, { scope, id: 'old', dedupe: { key: 'k' } });

      const results = await stageAfter(
        () => on.store.settle([succeeded(holder)]),
        [aJob('new', { dedupe: { key: 'k' } })],
      );

      expect(results.map(brief)).toEqual(['new none']);
    });

    test.each([{}, 'other'])('creates the job if the one with its id was deleted since, given %j', async payload => {
      await aJobIn(on, 'succeeded', { scope, id: 'a' });
      const purge = () => shop().purge({ states: ['succeeded'] }, { limit: 'all' });

      const results = await stageAfter(purge, [aJob('a', {}, payload)]);

      expect([results.map(brief), await stateOf('a')]).toEqual([['a none'], 'queued']);
    });

    test.each([
      ['queued', 'awaiting'],
      ['succeeded', 'queued'],
      ['failed', 'cancelled'],
    ] as const)('finds a parent that was committed since and is %s', async (state, expected) => {
      const child = aJob('child', { after: [keyOf('parent')] });

      const [result] = await stageAfter(() => aJobIn(on, state, { scope, id: 'parent' }), [child]);

      expect([result!.job.state, await stateOf('child')]).toEqual([expected, expected]);
    });

    test("doesn't give a job the parents of the one with its id that was deleted since", async () => {
      await aJobIn(on, 'failed', { scope, id: 'old' });
      await on.jobs.submit(aJob('child', { after: [keyOf('old')] }));
      const purge = () => shop().purge({ ids: ['child'] }, { limit: 1 });

      await stageAfter(purge, [aJob('new'), aJob('child', { after: [keyOf('new')] })]);

      expect(await stateOf('child')).toBe('awaiting');
    });

    test("doesn't cancel the child of a failed parent that was retried since", async () => {
      await aJobIn(on, 'failed', { scope, id: 'parent' });

      await stageAfter(() => shop().retry('parent'), [aJob('child', { after: [keyOf('parent')] })]);

      expect(await stateOf('child')).toBe('awaiting');
    });
  });

  describe('in(em) in an old snapshot', () => {
    test('cancels a job that was committed since', async () => {
      await afterSnapshot(
        on,
        () => on.jobs.submit(aJob('a')),
        em => shop().in(em).cancel('a'),
      );

      expect(await stateOf('a')).toBe('cancelled');
    });

    test('retries a job that has failed since, with the children that it cancelled', async () => {
      const parent = await aRunningJob(on, { scope, id: 'parent' });
      await on.jobs.submit(aJob('seen', { after: [keyOf('parent')] }));
      const fail = async () => {
        await on.jobs.submit(aJob('unseen', { after: [keyOf('parent')] }));
        await on.store.settle([ended(parent, 'failed')]);
      };

      await afterSnapshot(on, fail, em => shop().in(em).retry('parent', { children: true }));

      expect(await Promise.all(['parent', 'seen', 'unseen'].map(stateOf))).toEqual(['queued', 'awaiting', 'awaiting']);
    });

    test("doesn't retry a job that has replaced another since, if its parent has failed", async () => {
      await aJobIn(on, 'failed', { scope, id: 'parent' });
      await aJobIn(on, 'succeeded', { scope, id: 'child' });
      const replace = async () => {
        await shop().purge({ ids: ['child'] }, { limit: 1 });
        await on.jobs.submit(aJob('child', { after: [keyOf('parent')] }));
      };

      expect(await afterSnapshot(on, replace, em => shop().in(em).retry('child'))).toBe('parents_not_succeeded');
    });

    test("doesn't retry a job that was committed since, if its parent has failed", async () => {
      await aJobIn(on, 'failed', { scope, id: 'parent' });
      const submitChild = () => on.jobs.submit(aJob('child', { after: [keyOf('parent')] }));

      const answer = await afterSnapshot(on, submitChild, em => shop().in(em).retry('child'));

      expect(answer).toBe('parents_not_succeeded');
    });
  });

  describe('a running job', () => {
    test.each([
      ['its id', IsolationLevel.REPEATABLE_READ, aJob('a', { dedupe: { key: 'k' } })],
      ['its unique key', IsolationLevel.READ_COMMITTED, aJob('b', { dedupe: { key: 'k' } })],
      ['its unique key', IsolationLevel.REPEATABLE_READ, aJob('b', { dedupe: { key: 'k' } })],
      ['a child', IsolationLevel.REPEATABLE_READ, aJob('b', { after: [keyOf('a')] })],
    ])("isn't locked by a submission with %s at %s", async (_, isolationLevel, submission) => {
      await aRunningJob(on, { scope, id: 'a', dedupe: { key: 'k' } });
      const stage = async (em: EntityManager) => {
        await on.jobs.stage(em, submission);
        return isLocked('a');
      };

      expect(await forkOf(on).transactional(stage, { isolationLevel })).toBe(false);
    });
  });

  if (server !== 'mariadb') return;

  describe('with `innodb_snapshot_isolation`, the default since MariaDB 11.6', () => {
    let strict: TestJobs;
    const submitBoth = () => on.jobs.submit([aJob('a'), aJob('b', { dedupe: { key: 'k' } })]);
    beforeAll(async () => {
      strict = await openJobs(on, { pool: { min: 1, max: 1 } });
      await forkOf(strict).execute('set innodb_snapshot_isolation = on');
    });
    afterAll(() => closeOrm(strict.orm));

    test('the library finds duplicates, parents and jobs that were committed since the snapshot', async () => {
      const batch = [aJob('a'), aJob('x', { dedupe: { key: 'k' } }), aJob('child', { after: [keyOf('a')] })];

      const results = await afterSnapshot(strict, submitBoth, async em => {
        const staged = await strict.jobs.stage(em, batch);
        await strict.jobs.scope(scope).in(em).cancel('b');
        return staged;
      });

      expect(results.map(brief)).toEqual(['a identity', 'b uniqueKey', 'child none']);
      expect((await strict.jobs.admin.list({ states: ['cancelled'] })).jobs).toMatchObject([{ id: 'b' }]);
    });

    test("the application's statements keep the setting, and their conflict ends the transaction", async () => {
      const committed = afterSnapshot(strict, submitBoth, async em => {
        await strict.jobs.stage(em, aJob('ours'));
        await em.execute('select payload from durable_job for update').catch(() => {});
      });

      await expect(committed).rejects.toMatchObject({ code: 'TRANSACTION_ENDED', cause: { errno: 1020 } });
      expect(await stateOf('ours')).toBeUndefined();
    });
  });
});
