import { beforeEach, describe, expect, test } from '@jest/globals';
import { adminOf } from '../../src/admin/admin.ts';
import { controlOf } from '../../src/admin/control.ts';
import { deadLettersOf } from '../../src/admin/dead-letters.ts';
import type { ControlStores, WithStores } from '../../src/admin/with-stores.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import type { JobFilter } from '../../src/core/contracts/job-queries.ts';
import { EventStream } from '../../src/core/events/event-stream.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { untilBlocked } from '../adapter/store/contention.ts';
import { ended, someRunningJobs } from '../adapter/store/given.ts';
import { Log } from '../executor/support/log.ts';
import { tapped, type Taps } from '../executor/support/tap.ts';
import { anExecutor, aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const all = { limit: 'all' } as const;
const inMail = { queues: ['mail'] };

describe('in memory', () => {
  let jobs: MemoryJobs;
  beforeEach(async () => {
    jobs = new MemoryJobs({ logger: new Log() });
    await jobs.store.register(anExecutor({ id: 'executor-1' }));
  });

  testFilterInWrite(() => jobs);
});

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });

  test('jobs without children are requeued in one batch, after one read', async () => {
    const attempts = await someRunningJobs(on, 100);
    await on.store.settle(attempts.map(attempt => ended(attempt, 'failed')));
    statements.length = 0;

    const answer = await on.jobs.deadLetters.resurrect({}, { limit: 'all', children: true });

    expect(answer).toEqual({ matched: 100, affected: 100 });
    expect(statements.length).toBeLessThan(20);
  });

  testFilterInWrite(() => on.jobs);

  describe('undefined in a filter', () => {
    const names = undefined as never;
    const scope = undefined as never;

    test.each<[string, (jobs: Jobs) => Promise<unknown>, string]>([
      ['admin.cancelAll()', jobs => jobs.admin.cancelAll({ scope, ...inMail }, all), 'scope'],
      ['admin.cancelAll()', jobs => jobs.admin.cancelAll({ names }, all), 'names'],
      ['admin.cancelAll()', jobs => jobs.admin.cancelAll(Promise.resolve(inMail) as never, all), 'filter'],
      ['cancelAll()', jobs => jobs.scope('acme').cancelAll({ names }, all), 'names'],
      ['cancelBySubject()', jobs => jobs.cancelBySubject('order:1', { names }), 'names'],
      ['purge()', jobs => jobs.scope('acme').purge({ states: names }, all), 'states'],
      ['deadLetters.retry()', jobs => jobs.deadLetters.retry({ names }, all), 'names'],
      ['deadLetters.resurrect()', jobs => jobs.scope('acme').deadLetters.resurrect({ ids: names }, all), 'ids'],
      ['deadLetters.purge()', jobs => jobs.deadLetters.purge({ group: names }, all), 'group'],
      ['outbox.resend()', jobs => jobs.outbox.resend({ ids: names }, all), 'ids'],
      ['outbox.discard()', jobs => jobs.outbox.discard({ createdBefore: names }, all), 'createdBefore'],
      ['admin.list()', jobs => jobs.admin.list({ scope }), 'scope'],
      ['admin.countByState()', jobs => jobs.admin.countByState({ scope }), 'scope'],
      ['admin.audit()', jobs => jobs.admin.audit({ scope }), 'scope'],
      ['deadLetters.groups()', jobs => jobs.deadLetters.groups({ scope }), 'scope'],
      ['list()', jobs => jobs.scope('acme').list({ subject: names }), 'subject'],
    ])('%s is refused before any SQL (%#)', async (_, call, option) => {
      statements.length = 0;

      await expect(call(on.jobs)).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
      expect(statements).toEqual([]);
    });

    test('is no condition in the other fields of a read, and an empty filter selects every job', async () => {
      await on.jobs.submit([aSubmission({ scope: 'acme' }), aSubmission({ scope: 'other' })]);

      expect((await on.jobs.admin.list({ names })).jobs).toHaveLength(2);
      expect(await on.jobs.admin.cancelAll({}, all)).toEqual({ matched: 2, affected: 2 });
    });

    test('of `onlyIf` is rejected', async () => {
      await expect(on.jobs.runNow('a', { onlyIf: { names } })).rejects.toMatchObject({ option: 'onlyIf.names' });
    });
  });

  if (driver === 'postgresql') {
    test.each(['resend', 'discard'] as const)(
      'outbox.%s() skips a message that leaves the filter while it waits for the row, and continues with the others',
      async call => {
        const em = on.orm.em.fork();
        await em.execute('delete from durable_outbox_message');
        await on.jobs.unitOfWork.execute(async ({ outbox }) => {
          for (let n = 0; n < 260; n++) outbox.add({ id: `m-${n}`, name: 'paid', version: '1', content: '{}' });
        });
        await em.execute(`update durable_outbox_message set state = 'review', stop_code = 'refused'`);
        await em.begin();
        await em.execute(`update durable_outbox_message set stop_code = 'failures_exhausted' where id = 'm-100'`);

        const result = on.jobs.outbox[call]({ reasons: ['refused'] }, all);
        await untilBlocked(on.orm);
        await em.commit();

        expect(await result).toEqual({ matched: 260, affected: 259 });
        expect(await on.jobs.outbox.get('m-100')).toMatchObject({ state: 'review', stopCode: 'failures_exhausted' });
      },
    );
  }
});

function testFilterInWrite(current: () => Jobs | MemoryJobs): void {
  const key = (id: string) => ({ scope: '', id });
  const get = (id: string) => current().get(id);
  const submit = (...ids: string[]) => current().submit(ids.map(id => aSubmission({ id, queue: 'mail' })));
  const start = async (id: string) => (await current().store.tryStart(key(id), 'executor-1'))!;
  const fail = async (id: string) => current().store.settle([ended(await start(id), 'failed')]);
  const failElsewhere = async (id: string) => {
    await current().resurrect(id, { queue: 'other' });
    await fail(id);
  };

  /** The bulk calls on the real store, with `interfere` running after their nth list query. */
  function interfering(interfere: () => Promise<unknown>, nth = 1) {
    let reads = 0;
    const list = async (read: () => Promise<unknown>) => {
      const page = await read();
      if (++reads === nth) await interfere();
      return page;
    };
    const logger = new Log();
    const stores = { jobs: tapped(current().store, { list } as Taps), events: new EventStream(logger), logger };
    const withStores: WithStores = (_, work) => work(stores as unknown as ControlStores);

    return {
      admin: adminOf(withStores, systemClock),
      scoped: controlOf('', withStores, systemClock, {} as never),
      deadLetters: deadLettersOf(withStores),
    };
  }

  type Call = (calls: ReturnType<typeof interfering>) => Promise<unknown>;

  test('a retry leaves out newer jobs that fail during the call, so that it ends', async () => {
    await submit('early');
    await fail('early');
    const { deadLetters } = interfering(() => submit('late').then(() => fail('late')), 2);

    expect(await deadLetters.resurrect(inMail, all)).toEqual({ matched: 1, affected: 1 });
  });

  describe('a job that leaves the filter between the read and the write', () => {
    test.each<[string, JobFilter, () => Promise<unknown>]>([
      ['by starting', { states: ['queued'] }, () => start('left')],
      ['by moving to another queue', inMail, () => current().repair('left', { queue: 'other' })],
      [
        'by a new payload',
        { text: '{}', textIn: ['payload'] },
        () => current().repair('left', { repaired: aSubmission({ payload: 1 }) }),
      ],
    ])('%s is not cancelled', async (_, filter, leave) => {
      await submit('left', 'stays');

      expect(await interfering(leave).admin.cancelAll(filter, all)).toEqual({ matched: 2, affected: 1 });

      expect(await get('left')).toMatchObject({ cancelRequestedAt: null });
      expect(await get('stays')).toMatchObject({ state: 'cancelled' });
    });

    test.each<[string, Call]>([
      ['retried', ({ deadLetters }) => deadLetters.retry(inMail, all)],
      ['resurrected', ({ deadLetters }) => deadLetters.resurrect(inMail, { ...all, actor: 'ann' })],
      ['resurrected with `children`', ({ deadLetters }) => deadLetters.resurrect(inMail, { ...all, children: true })],
      ['purged as a dead letter', ({ deadLetters }) => deadLetters.purge(inMail, { ...all, actor: 'ann' })],
      ['purged', ({ scoped }) => scoped.purge(inMail, all)],
    ])('is not %s', async (_, call) => {
      await submit('left', 'stays');
      await fail('left');
      await fail('stays');

      expect(await call(interfering(() => failElsewhere('left')))).toEqual({ matched: 2, affected: 1 });

      expect(await get('left')).toMatchObject({ state: 'failed', queue: 'other' });
      expect((await get('stays'))?.state).not.toBe('failed');
    });

    test.each(['retry', 'resurrect'] as const)('keeps its children cancelled in a bulk %s', async call => {
      await submit('left');
      await current().submit(aSubmission({ id: 'child', after: [key('left')] }));
      await fail('left');
      const { deadLetters } = interfering(() => current().store.resurrect(key('left'), {}));

      expect(await deadLetters[call](inMail, { ...all, children: true })).toEqual({ matched: 1, affected: 0 });

      expect(await get('child')).toMatchObject({ state: 'cancelled' });
    });

    test('is not changed by the second pass', async () => {
      const between = Array.from({ length: 250 }, (_, n) => `between-${n}`);
      await submit('parent', ...between);
      await current().submit(aSubmission({ id: 'left', queue: 'mail', after: [key('parent')] }));
      await current().admin.cancelAll({}, all);
      // The first page has `left`, which can't be requeued before the second page has requeued its parent.
      const { deadLetters } = interfering(async () => {
        await current().resurrect('left', { queue: 'other' });
        await current().cancel('left');
      }, 3);

      const result = await deadLetters.resurrect({ ...inMail, states: ['cancelled'] }, all);

      expect(result).toEqual({ matched: 252, affected: 251 });
      expect(await get('left')).toMatchObject({ state: 'cancelled', queue: 'other' });
    });
  });

  test('a job that changes but still matches the filter is cancelled', async () => {
    await submit('starts');

    expect(await interfering(() => start('starts')).scoped.cancelAll(inMail, all)).toEqual({ matched: 1, affected: 1 });

    expect(await get('starts')).toMatchObject({ state: 'running', cancelRequestedAt: expect.any(Date) });
  });

  test('runNow() and markSucceeded() change only a job that matches `onlyIf`', async () => {
    await submit('queued', 'failed');
    await fail('failed');
    const before = [await get('queued'), await get('failed')];
    const call = async (onlyIf: JobFilter) => [
      await current().runNow('queued', { onlyIf }),
      await current().markSucceeded('failed', { onlyIf, actor: 'ann' }),
    ];

    expect(await call({ queues: ['other'] })).toEqual(['not_found', 'not_found']);
    expect([await get('queued'), await get('failed')]).toEqual(before);
    expect(await call(inMail)).toEqual(['due', 'succeeded']);
    const { entries } = await current().admin.audit({ actions: ['mark_succeeded'] });
    expect(entries.map(({ details }) => details)).toEqual([{}]);
  });
}
