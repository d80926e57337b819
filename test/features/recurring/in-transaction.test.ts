import { afterEach, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { EventStream } from '../../../src/core/events/event-stream.ts';
import { Scheduler } from '../../../src/executor/maintenance/scheduler.ts';
import { defineJob } from '../../../src/index.ts';
import { useSeveral } from '../../faults/processes/support/several.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

const digest = defineJob<null>()({ name: 'digest' });
const daily = { cron: '@daily', job: digest.create(null) };
const dayMs = 86_400_000;

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const host = () => hosts[0]!;
  const ids = async (scope = '') => (await host().jobs.scope(scope).recurring.list()).map(({ id }) => id);
  const fired = async () => (await host().jobs.admin.list({}, { limit: 200 })).jobs.map(job => job.recurringId);
  const opened: EntityManager[] = [];

  afterEach(async () => {
    for (const em of opened.splice(0)) if (em.isInTransaction()) await em.rollback();
  });

  async function begin(): Promise<EntityManager> {
    const em = host().orm.em.fork();
    opened.push(em);
    await em.begin();

    return em;
  }

  test('an ambiguous schedule is refused', async () => {
    const { recurring } = host().jobs.in(await begin());

    await expect(recurring.upsert('digest', { ...daily, timeZone: 'BST' })).rejects.toThrow('read as Asia/Dhaka');
  });

  test.each([
    ['commit', ['new']],
    ['rollback', ['old']],
  ] as const)('an upsert and a removal in a transaction follow its %s', async (end, left) => {
    await host().jobs.recurring.upsert('old', daily);
    const em = await begin();
    const { recurring } = host().jobs.in(em);

    await recurring.upsert('new', daily);
    expect([await recurring.remove('old', { actor: 'ann' }), await recurring.remove('unknown')]).toEqual([true, false]);
    await em[end]();

    expect(await ids()).toEqual(left);
    expect((await host().jobs.admin.audit()).entries).toHaveLength(end === 'commit' ? 1 : 0);
  });

  test('a savepoint that rolls back undoes only its own changes', async () => {
    const em = await begin();
    await host().jobs.in(em).recurring.upsert('kept', daily);

    const nested = em.transactional(async inner => {
      await host().jobs.in(inner).recurring.upsert('undone', daily);
      await host().jobs.in(inner).recurring.remove('kept');
      throw new Error('undo');
    });
    await expect(nested).rejects.toThrow('undo');
    await em.commit();

    expect(await ids()).toEqual(['kept']);
  });

  test('a job removes its own schedule in the transaction that completes it', async () => {
    const { jobs } = host();
    const handler = jobs.handler(digest, job => {
      return job.transactional(async em => void (await jobs.in(em).recurring.remove('once')));
    });
    await jobs.recurring.upsert('once', daily);
    clock.advance(dayMs);

    expect(await jobs.executor({ handlers: [handler], concurrency: 1 }).runUntilIdle()).toMatchObject({ succeeded: 1 });
    expect(await ids()).toEqual([]);
  });

  test('a transaction writes the schedules of its scope, and offers no other methods', async () => {
    await host()
      .orm.em.fork()
      .transactional(async em => {
        const { recurring } = host().jobs.scope('acme').in(em);
        await recurring.upsert('digest', { every: '1h', job: digest.create(null, { scope: 'acme' }) });

        const job = digest.create(null, { scope: '' });
        await expect(recurring.upsert('other', { ...daily, job })).rejects.toMatchObject({ option: 'job.scope' });
        expect(Object.keys(recurring)).toEqual(['upsert', 'remove']);
      });

    expect([await ids(), await ids('acme')]).toEqual([[], ['digest']]);
  });

  test('without an open transaction, the methods throw', async () => {
    const { recurring } = host().jobs.in(host().orm.em.fork());

    await expect(recurring.upsert('a', daily)).rejects.toMatchObject({ code: 'TRANSACTION_REQUIRED' });
    await expect(recurring.remove('a')).rejects.toMatchObject({ code: 'TRANSACTION_REQUIRED' });
  });

  test('schedulers are notified after the commit', async () => {
    const kinds: string[] = [];
    const unsubscribe = host().jobs.store.subscribe(({ kind }) => void kinds.push(kind));
    const em = await begin();

    await host().jobs.in(em).recurring.upsert('a', daily);
    const before = [...kinds];
    await em.commit();
    const after = [...kinds];
    await unsubscribe();

    expect([before.includes('recurring'), after.includes('recurring')]).toEqual([false, true]);
  });

  if (driver !== 'sqlite') {
    const scheduler = () => {
      return new Scheduler({
        store: host().recurring,
        clock,
        events: new EventStream(host().log),
        intervalMs: dayMs,
      });
    };

    test.each([1, 105])('%i schedules locked by an open transaction delay no other', async count => {
      const locked = Array.from({ length: count }, (_, index) => `locked-${index}`);
      await host().jobs.recurring.replaceAll(Object.fromEntries([...locked, 'sound'].map(id => [id, daily])));
      const em = await begin();
      for (const id of locked) await host().jobs.in(em).recurring.upsert(id, daily);
      clock.advance(dayMs);

      expect(await scheduler().fireOnce()).toEqual([]);
      expect(await fired()).toEqual(['sound']);

      await em.commit();
      await scheduler().fireOnce();
      expect(await fired()).toHaveLength(count + 1);
    });

    test('a locked schedule fires after a rollback, which sends no notification', async () => {
      await host().jobs.recurring.replaceAll({ locked: daily, sound: daily });
      const em = await begin();
      await host().jobs.in(em).recurring.remove('locked');
      clock.advance(dayMs);
      const stopping = new AbortController();
      const running = scheduler().run(stopping.signal);

      try {
        await until(async () => (await fired()).length > 0);
        await em.rollback();
        await until(async () => (await fired()).includes('locked'));
      } finally {
        stopping.abort();
        await running;
      }
    });
  }
});
