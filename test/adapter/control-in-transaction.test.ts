import { describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import type { JobControl } from '../../src/admin/jobs/job-control.ts';
import type { JobKey } from '../../src/core/basics/job-key.ts';
import type { StoreHint } from '../../src/core/contracts/claims.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { aDueJob, aJobIn, aRunningJob, start, stored, succeeded } from './store/given.ts';

interface Change {
  readonly title: string;
  readonly given: 'queued' | 'running' | 'failed' | 'interrupted';
  readonly change: (control: JobControl, id: string) => Promise<string>;
  readonly answer: string;
  readonly job: object;
}

const later = new Date('2031-01-01T00:00:00Z');

const changes: readonly Change[] = [
  {
    title: 'a cancel before the start',
    given: 'queued',
    change: (control, id) => control.cancel(id, { reason: 'order withdrawn', actor: 'ann' }),
    answer: 'cancelled',
    job: { state: 'cancelled', cancel_reason: 'order withdrawn', changed_by: 'ann' },
  },
  {
    title: 'a cancel request for a running job',
    given: 'running',
    change: (control, id) => control.cancel(id),
    answer: 'requested',
    job: { state: 'running', cancel_requested_at: expect.any(Number) as unknown },
  },
  {
    title: 'a retry',
    given: 'failed',
    change: (control, id) => control.retry(id, { at: later }),
    answer: 'queued',
    job: { state: 'queued', next_run_at: later.getTime() * 1000 },
  },
  {
    title: 'a resurrection',
    given: 'interrupted',
    change: (control, id) => control.resurrect(id, { queue: 'careful' }),
    answer: 'queued',
    job: { state: 'queued', queue: 'careful', attempt_limit: 11 },
  },
  {
    title: 'marking as succeeded',
    given: 'interrupted',
    change: (control, id) => control.markSucceeded(id, { resultRef: 'mail/7' }),
    answer: 'succeeded',
    job: { state: 'succeeded', result_ref: 'mail/7' },
  },
];

forEachDriver(driver => {
  const on = useJobs(driver);
  const inTransaction = (em: EntityManager, scope = '') => on.jobs.scope(scope).in(em);

  test.each(changes)('$title commits with the transaction', async ({ given, change, answer, job }) => {
    const key = await aJobIn(on, given);

    expect(await on.orm.em.fork().transactional(em => change(inTransaction(em), key.id))).toBe(answer);

    expect((await stored(on, key)).job).toMatchObject(job);
  });

  test.each(changes)('$title is undone when the transaction rolls back', async ({ given, change, answer }) => {
    const key = await aJobIn(on, given);
    const before = await stored(on, key);
    const answers: string[] = [];

    const rolledBack = on.orm.em.fork().transactional(async em => {
      answers.push(await change(inTransaction(em), key.id));
      throw new Error('no longer wanted');
    });

    await expect(rolledBack).rejects.toThrow('no longer wanted');
    expect(answers).toEqual([answer]);
    expect(await stored(on, key)).toEqual(before);
  });

  test('it reads and changes what was staged in the same transaction, and only in its scope', async () => {
    await on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, aSubmission({ id: 'a', scope: 'acme', notBefore: later }));

      expect(await inTransaction(em, 'acme').get('a')).toMatchObject({ state: 'queued' });
      expect(await inTransaction(em, 'acme').runNow('a')).toBe('due');
      expect(await inTransaction(em, 'acme').attempts('a')).toEqual([]);
      expect(await inTransaction(em, 'other').cancel('a')).toBe('not_found');
    });

    expect(await on.jobs.scope('acme').get('a')).toMatchObject({ nextRunAt: new Date(on.clock.now() / 1000) });
  });

  describe('after the commit, and not before,', () => {
    test('events are emitted to listeners', async () => {
      const { id: cancelled } = await aDueJob(on);
      const { id: retried } = await aJobIn(on, 'failed');
      const { id: marked } = await aJobIn(on, 'interrupted');
      const heard = new EventRecorder(on.jobs.events);

      const em = on.orm.em.fork();
      await em.begin();
      await inTransaction(em).cancel(cancelled, { reason: 'order withdrawn' });
      await inTransaction(em).retry(retried, { actor: 'ann' });
      await inTransaction(em).markSucceeded(marked, { resultRef: 'mail/7' });
      const before = [...heard.all];
      await em.commit();

      expect(before).toEqual([]);
      expect(heard.all).toMatchObject([
        { event: 'cancel_requested', id: cancelled, answer: 'cancelled', reason: 'order withdrawn' },
        { event: 'job_retried', id: retried, state: 'queued', actor: 'ann' },
        { event: 'job_marked_succeeded', id: marked, resultRef: 'mail/7', actor: null },
      ]);
      heard.end();
    });

    test('executors are notified of cancel requests and of jobs that became due', async () => {
      const running = await aRunningJob(on);
      const { id: retried } = await aJobIn(on, 'failed');
      const hints = hinted();

      const em = on.orm.em.fork();
      await em.begin();
      await inTransaction(em).cancel(running.id);
      await inTransaction(em).retry(retried);
      const before = [...hints.all];
      await em.commit();

      expect(before).toEqual([]);
      expect(hints.all).toEqual([{ kind: 'cancel', key: { scope: '', id: running.id } }, { kind: 'due' }]);
      await hints.stop();
    });

    test('a change rolled back with its savepoint sends no event and no notification', async () => {
      const running = await aRunningJob(on);
      const heard = new EventRecorder(on.jobs.events);
      const hints = hinted();

      await on.orm.em.fork().transactional(async outer => {
        const undone = outer.transactional(async em => {
          await inTransaction(em).cancel(running.id);
          throw new Error('on second thoughts');
        });
        await expect(undone).rejects.toThrow('on second thoughts');
      });

      expect([heard.all, hints.all]).toEqual([[], []]);
      heard.end();
      await hints.stop();
    });

    test('the children of a cancelled job are cancelled', async () => {
      const parent = await aDueJob(on, { id: 'parent' });
      await on.jobs.submit(aSubmission({ id: 'child', after: [parent] }));

      const seen = await on.orm.em.fork().transactional(async em => {
        await inTransaction(em).cancel('parent');
        return inTransaction(em).get('child');
      });

      expect(seen).toMatchObject({ state: 'awaiting' });
      expect(await on.jobs.scope('').get('child')).toMatchObject({ state: 'cancelled' });
    });

    test('the children of a job that was marked as succeeded are queued', async () => {
      const parent = await aJobIn(on, 'interrupted', { id: 'parent' });
      await on.jobs.submit(aSubmission({ id: 'child', after: [parent] }));

      const seen = await on.orm.em.fork().transactional(async em => {
        await inTransaction(em).markSucceeded('parent');
        return inTransaction(em).get('child');
      });

      expect(seen).toMatchObject({ state: 'awaiting' });
      expect(await on.jobs.scope('').get('child')).toMatchObject({ state: 'queued' });
    });
  });

  // SQLite allows no other writer during an open transaction.
  if (driver === 'postgresql') {
    test('a retried job starts when its parent succeeds concurrently with the transaction', async () => {
      const parent = await aRunningJob(on, { id: 'parent' });
      await on.jobs.submit(aSubmission({ id: 'child', after: [parent] }));
      await on.jobs.scope('').cancel('child');

      const answer = await on.orm.em.fork().transactional(async em => {
        const retried = await inTransaction(em).retry('child');
        await on.store.settle([succeeded(parent)]);
        return retried;
      });

      expect(answer).toBe('awaiting');
      expect(await on.jobs.scope('').get('child')).toMatchObject({ state: 'queued' });
    });

    test('a completion waits for the open transaction and then sees the cancel', async () => {
      const running = await aRunningJob(on);

      const settling = await on.orm.em.fork().transactional(async em => {
        await inTransaction(em).cancel(running.id);
        return [on.store.settle([succeeded(running)])];
      });

      expect(await settling[0]).toEqual([{ answer: 'settled', state: 'cancelled' }]);
    });
  }

  test('the transaction of a handler can cancel another job along with its own completion', async () => {
    const other = await aDueJob(on, { id: 'reminder' });
    const own = await start(on, await aDueJob(on, { id: 'payment' }));

    await on.orm.em.fork().transactional(async em => {
      expect(await inTransaction(em).cancel(other.id)).toBe('cancelled');
    });

    expect(await on.store.settle([succeeded(own)])).toMatchObject([{ state: 'succeeded' }]);
  });

  describe('rejects', () => {
    test.each<{ title: string; code: string; message: RegExp; call: (id: string) => Promise<unknown> }>([
      {
        title: 'an EntityManager without a transaction',
        code: 'TRANSACTION_REQUIRED',
        message: /^in\(em\)\.cancel\(\) must be called in an explicit transaction.* omit `in\(em\)`/,
        call: id => inTransaction(on.orm.em.fork()).cancel(id),
      },
      {
        title: 'the EntityManager outside of the transaction that is open',
        code: 'ENTITY_MANAGER_MISMATCH',
        message: /Pass the one that `transactional\(\)` passes to its callback: `jobs\.scope\(…\)\.in\(em\)`/,
        call: id => {
          const outer = on.orm.em.fork();
          return outer.transactional(() => inTransaction(outer).cancel(id));
        },
      },
      {
        title: 'a transaction that has ended',
        code: 'TRANSACTION_REQUIRED',
        message: /must be called in an explicit transaction/,
        call: async id => {
          const control = await on.orm.em.fork().transactional(async em => inTransaction(em));
          return control.cancel(id);
        },
      },
      {
        title: 'a value that is not an EntityManager',
        code: 'INVALID_OPTION',
        message: /\bem\b.* be an EntityManager/,
        call: id => inTransaction({} as EntityManager).cancel(id),
      },
      {
        title: 'a misspelt option',
        code: 'INVALID_OPTION',
        message: /raeson/,
        call: id => {
          const options = { raeson: 'typo' } as object;
          return on.orm.em.fork().transactional(em => inTransaction(em).cancel(id, options));
        },
      },
    ])('$title, and changes nothing', async ({ code, message, call }) => {
      const key: JobKey = await aDueJob(on);

      await expect(call(key.id)).rejects.toMatchObject({ code, message: expect.stringMatching(message) as unknown });

      expect(await on.store.get(key)).toMatchObject({ state: 'queued' });
    });
  });

  /** Excludes `missed`, which arrives whenever the LISTEN connection is established. */
  function hinted() {
    const all: StoreHint[] = [];
    return { all, stop: on.store.subscribe(hint => void (hint.kind !== 'missed' && all.push(hint))) };
  }
});
