import { beforeEach, describe, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { AsyncResource } from 'node:async_hooks';
import { defineJob, defineWorkflow, PermanentError, type JobFilter, type Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { anExecutor, ManualClock, openJobs, useJobs } from '../support/builders.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { onMysqlServer } from '../support/mysql.ts';
import { closeOrm, dbNameOf, forEachDriver } from '../support/orm.ts';

const ofOrder = (id: number) => `order:${id}`;
const remind = defineJob<number>()({ name: 'remind', subject: ofOrder });
const ship = defineJob<number>()({ name: 'ship', subject: ofOrder });
const subject = 'order:42';
const all = { limit: 'all' } as const;
const reminders = (...ids: string[]) => ids.map(id => remind.create(42, { id }));

async function statesOf(jobs: Jobs, filter: JobFilter = {}): Promise<Record<string, string>> {
  return Object.fromEntries((await jobs.admin.list(filter)).jobs.map(({ id, state }) => [id, state]));
}

function defineShared(on: { readonly jobs: Jobs }): void {
  const states = (filter?: JobFilter) => statesOf(on.jobs, filter);
  const fail = () => Promise.reject(new PermanentError('no'));
  const failAll = () => testJobs(on.jobs).drain({ handlers: [on.jobs.handler(remind, fail)] });

  test.each(['in one call', 'concurrently'])('jobs submitted %s keep their exact subjects', async how => {
    const subjects = [subject, 'Order:42', 'order:42 ', 'order:4', 'ördér:42', `%_'"\\?$1🙂\x1f`, '語'.repeat(255)];
    const given = [...subjects, null].map(each => remind.create(1, { subject: each }));

    const results = await (how === 'concurrently'
      ? Promise.all(given.map(job => on.jobs.submit(job)))
      : on.jobs.submit(given));

    expect(results.map(({ job }) => job.subject)).toEqual([...subjects, undefined]);
    expect(await on.jobs.get(given.at(-1)!.id)).not.toHaveProperty('subject');
    for (const each of subjects) {
      expect((await on.jobs.admin.list({ subject: each })).jobs).toMatchObject([{ subject: each }]);
      expect(await on.jobs.cancelBySubject(each)).toEqual({ cancelled: 1, requested: 0, withdrawn: 0 });
    }
  });

  test('lists, cursors and counts select the subject', async () => {
    const { admin } = on.jobs;
    await on.jobs.submit([...reminders('a', 'b'), remind.create(7), remind.create(42, { scope: 'acme', id: 'c' })]);

    for (const order of [undefined, 'created', 'due'] as const) {
      const first = await admin.list({ subject }, { order, limit: 2 });
      const second = await admin.list({ subject }, { order, cursor: first.next! });
      expect([...first.jobs, ...second.jobs].map(({ id }) => id).sort()).toEqual(['a', 'b', 'c']);
    }
    expect((await on.jobs.scope('acme').list({ subject })).jobs).toMatchObject([{ id: 'c' }]);
    expect((await admin.counts({ subject })).byState.queued).toBe(3);
    expect(await admin.count({ subject })).toEqual({ count: 3, isMore: false });
    expect(await admin.count({ subject, names: ['ship'] })).toEqual({ count: 0, isMore: false });
    expect((await admin.countByState({ subject })).queued.count).toBe(3);
    expect((await admin.countByState({ subject, scope: '' })).queued.count).toBe(2);
    expect(await on.jobs.runNow('a', { onlyIf: { subject: 'order:7' } })).toBe('not_found');
  });

  test('bulk calls change only the subject, and the audit trail names it', async () => {
    const { deadLetters, admin } = on.jobs;
    await on.jobs.submit([...reminders('a'), remind.create(7, { id: 'dead' })]);
    await failAll();
    await on.jobs.submit(remind.create(7, { id: 'waiting' }));

    expect(await deadLetters.count({ subject })).toEqual({ permanent_error: 1 });
    expect((await deadLetters.groups({ subject })).groups).toMatchObject([{ count: 1 }]);
    expect(await deadLetters.resurrect({ subject }, all)).toEqual({ matched: 1, affected: 1 });
    await admin.cancelAll({ subject }, all);
    await on.jobs.scope('').purge({ subject }, { ...all, actor: 'ann' });

    expect(await states()).toEqual({ dead: 'failed', waiting: 'queued' });
    expect(JSON.stringify(await admin.audit({ actions: ['purge'] }))).toContain('"subject":"order:42"');
  });

  test.each([undefined, null, '', 42] as never[])('no call takes the subject %p for all jobs', async given => {
    const { admin, deadLetters } = on.jobs;
    const [scope, filter] = [on.jobs.scope(''), { subject: given }];

    for (const call of [
      () => scope.cancelBySubject(given),
      () => scope.cancelAll(filter, all),
      () => scope.purge(filter, all),
      () => admin.cancelAll(filter, all),
      () => deadLetters.retry(filter, all),
      () => deadLetters.resurrect(filter, all),
      () => deadLetters.purge(filter, all),
    ]) {
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'subject' });
    }
  });

  test('a repeated id and a repair keep the subject, and the survivor of a merge keeps its own', async () => {
    await on.jobs.submit(reminders('a'));
    await on.jobs.submit(remind.create(42, { id: 'a', subject: 'other' }));
    await on.jobs.repair('a', { repaired: remind.create(7) });
    for (const order of [1, 2]) {
      await on.jobs.submit(remind.create(order, { dedupe: { key: 'first', while: 'waiting' } }));
      await on.jobs.submit(remind.create(order, { dedupe: { key: 'last', replace: true } }));
    }

    expect(await on.jobs.get('a')).toMatchObject({ subject });
    expect(await on.jobs.listByKey(remind, 'first')).toMatchObject([{ subject: 'order:1' }]);
    expect(await on.jobs.listByKey(remind, 'last')).toMatchObject([{ subject: 'order:2' }]);
  });

  test("a failure job's handler gets the subject of the original", async () => {
    const flow = defineWorkflow<number>()({ name: 'flow', steps: ['a'], subject: id => `cart:${id}`, onFailure: ship });
    const seen: unknown[] = [];
    await on.jobs.submit([flow.create(1), flow.create(2, { subject: null })]);

    await testJobs(on.jobs).drain({
      handlers: [on.jobs.handler(flow, fail), on.jobs.handler(ship, async job => void seen.push(job.subject))],
    });

    expect(seen).toEqual(['cart:1', undefined]);
  });

  test('cancelBySubject() cancels a failure job only by its name', async () => {
    const charge = defineJob<number>()({ name: 'charge', subject: ofOrder, onFailure: ship });
    await on.jobs.submit([charge.create(42), remind.create(42)]);
    await testJobs(on.jobs).drain({ handlers: [on.jobs.handler(charge, fail)] });

    expect(await on.jobs.cancelBySubject(subject)).toEqual({ cancelled: 1, requested: 0, withdrawn: 1 });
    expect(Object.values(await states({ names: ['ship'] }))).toEqual(['queued']);
    expect(await on.jobs.cancelBySubject(subject, { names: ['ship'] })).toEqual({
      cancelled: 1,
      requested: 0,
      withdrawn: 0,
    });
  });

  test('occurrences get the current subject of their schedule', async () => {
    const kit = testJobs(on.jobs);
    const { recurring } = on.jobs.scope('');
    const seen: unknown[] = [];

    for (const job of [remind.create(1), remind.create(2), remind.create(3, { subject: null })]) {
      await recurring.upsert('daily', { cron: '@daily', job });
      kit.clock.advance('1d');
      await kit.drain({ handlers: [on.jobs.handler(remind, async job => void seen.push(job.subject))] });
    }
    await recurring.remove('daily');

    expect(seen).toEqual(['order:1', 'order:2', undefined]);
  });

  test("cancelBySubject() cancels the scope's jobs with those names", async () => {
    await on.jobs.submit(reminders('failed'));
    await failAll();
    await on.jobs.submit([...reminders('a', 'b'), ship.create(42, { id: 'name' }), remind.create(7, { id: 'order' })]);
    await on.jobs.submit(remind.create(42, { scope: 'acme', id: 'scope' }));
    await on.jobs.store.tryStart({ scope: '', id: 'b' }, 'executor-1');
    const options = { names: ['remind'], reason: 'withdrawn', actor: 'bob' };

    expect(await on.jobs.cancelBySubject(subject, { names: [] })).toEqual({ cancelled: 0, requested: 0, withdrawn: 0 });
    expect(await on.jobs.cancelBySubject(subject, options)).toEqual({ cancelled: 1, requested: 1, withdrawn: 1 });
    expect(await on.jobs.cancelBySubject(subject, options)).toEqual({ cancelled: 0, requested: 1, withdrawn: 0 });

    expect(await states()).toEqual({
      failed: 'cancelled',
      a: 'cancelled',
      b: 'running',
      name: 'queued',
      order: 'queued',
      scope: 'queued',
    });
    expect(await on.jobs.get('b')).toMatchObject({ cancelReason: 'withdrawn', changedBy: 'bob' });
    expect((await on.jobs.admin.audit({ actions: ['cancel'] })).entries).toHaveLength(3);
  });

  test('children with the subject are cancelled directly, and others because of their parent', async () => {
    const after = reminders('parent');
    await on.jobs.submit([ship.create(42, { id: 'same', after }), ...after, ship.create(7, { id: 'other', after })]);

    expect(await on.jobs.cancelBySubject(subject)).toEqual({ cancelled: 2, requested: 0, withdrawn: 0 });

    expect(await states({ reasons: ['cancel_requested'] })).toEqual({ parent: 'cancelled', same: 'cancelled' });
    expect(await states({ subject: 'order:7' })).toEqual({ other: 'cancelled' });

    await on.jobs.retry('parent', { children: true });
    expect(await states()).toEqual({ parent: 'queued', same: 'cancelled', other: 'awaiting' });
  });

  test('it skips the job whose handler calls it, but not a job with that id in another scope', async () => {
    await on.jobs.submit([ship.create(42, { id: 'own' }), ...reminders('a')]);
    await on.jobs.submit(remind.create(42, { scope: 'acme', id: 'own' }));
    const handler = on.jobs.handler(ship, async () => {
      for (const scope of ['', 'acme']) await on.jobs.scope(scope).cancelBySubject(subject);
    });

    await testJobs(on.jobs).drain({ handlers: [handler] });

    expect(await states({ scope: '' })).toEqual({ own: 'succeeded', a: 'cancelled' });
    expect(await states({ scope: 'acme' })).toEqual({ own: 'cancelled' });
  });

  test('async work that outlives an attempt cancels its job too', async () => {
    await on.jobs.submit(reminders('own'));
    let cancel!: () => Promise<unknown>;
    const handler = on.jobs.handler(remind, async () => {
      cancel = AsyncResource.bind(() => on.jobs.cancelBySubject(subject));
      throw new Error('try again');
    });
    await testJobs(on.jobs).drain({ handlers: [handler] });

    expect(await cancel()).toEqual({ cancelled: 1, requested: 0, withdrawn: 0 });
  });

  test('it cancels 1,000 jobs, but none of 1,001', async () => {
    await on.jobs.submit([ship.create(42), ...Array.from({ length: 1000 }, () => remind.create(42))]);

    await expect(on.jobs.cancelBySubject(subject)).rejects.toThrow(/1,000.*cancelAll/);
    expect(await on.jobs.cancelBySubject(subject, { names: ['remind'], actor: 'ann' })).toMatchObject({
      cancelled: 1000,
    });
  });

  test('concurrent calls count each job once', async () => {
    await on.jobs.submit(Array.from({ length: 50 }, () => remind.create(42)));

    const results = await Promise.all([1, 2, 3, 4].map(() => on.jobs.cancelBySubject(subject)));

    expect(results.map(({ cancelled }) => cancelled).filter(Boolean)).toEqual([50]);
  });
}

describe('in memory', () => {
  const on = {} as { jobs: Jobs };
  beforeEach(async () => {
    on.jobs = new MemoryJobs({ clock: new ManualClock() }) as unknown as Jobs;
    await on.jobs.store.register(anExecutor({ id: 'executor-1' }));
  });

  defineShared(on);
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const states = () => statesOf(on.jobs);
  const rollback = new Error('rollback');
  beforeEach(async () => {
    testJobs(on.jobs).clock.restore();
    await on.orm.em.fork().execute('delete from durable_job_audit');
  });

  defineShared(on);

  test('a cancellation and its events follow the transaction and its savepoints', async () => {
    await on.jobs.submit([...reminders('a'), remind.create(7, { id: 'kept' })]);
    const heard: string[] = [];
    const stop = on.jobs.events.subscribe(event => void (event.event === 'cancel_requested' && heard.push(event.id)));

    await on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, reminders('staged'));
      expect(await on.jobs.in(em).cancelBySubject(subject)).toMatchObject({ cancelled: 2 });
      expect(await on.jobs.in(em).cancelBySubject(subject)).toMatchObject({ cancelled: 0 });
      await on.jobs.stage(em, reminders('replacement'));
      const nested = em.transactional(async inner => {
        await on.jobs.in(inner).cancelBySubject('order:7');
        throw rollback;
      });
      await expect(nested).rejects.toBe(rollback);
      await expect(on.jobs.cancelBySubject(subject)).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
      expect(heard).toEqual([]);
    });

    expect(await states()).toEqual({ a: 'cancelled', staged: 'cancelled', replacement: 'queued', kept: 'queued' });
    expect(heard.sort()).toEqual(['a', 'staged']);
    stop();
  });

  test("a transaction can't commit after a parallel savepoint has undone the cancellation", async () => {
    await on.jobs.submit(reminders('a'));

    const call = on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, ship.create(7));
      let begin!: () => void;
      const cancelled = new Promise<void>(resolve => (begin = resolve)).then(() =>
        on.jobs.in(em).cancelBySubject(subject),
      );
      const nested = em.transactional(async () => {
        begin();
        await cancelled;
        throw rollback;
      });
      await expect(nested).rejects.toBe(rollback);
    });

    await expect(call).rejects.toMatchObject({ code: 'SAVEPOINT_CONFLICT' });
  });

  test('it commits with a unit of work', async () => {
    await on.jobs.submit(reminders('a'));

    await on.jobs.unitOfWork.execute(({ em }) => on.jobs.in(em).cancelBySubject(subject));

    expect(await states()).toEqual({ a: 'cancelled' });
  });

  test.each([false, true])("it skips the job that is completing (in a test's transaction: %s)", async isInside => {
    await on.jobs.submit([ship.create(42, { id: 'own' }), ...reminders('a')]);
    const kit = testJobs(on.jobs);
    const handlers = [
      on.jobs.handler(ship, job =>
        job.transactional(async em => void (await on.jobs.in(em).cancelBySubject(job.subject!))),
      ),
    ];

    await (isInside ? on.orm.em.fork().transactional(em => kit.drain({ em, handlers })) : kit.drain({ handlers }));

    expect(await states()).toEqual({ own: 'succeeded', a: 'cancelled' });
    expect(await kit.staged(on.orm.em.fork(), ship)).toMatchObject([{ subject }]);
  });

  test.each([false, true])("it skips the workflow that calls it (in a test's transaction: %s)", async isInside => {
    const withdraw = defineWorkflow<number>()({ name: 'withdraw', steps: ['cancel', 'again'], subject: ofOrder });
    await on.jobs.submit([withdraw.create(42, { id: 'own' }), ...reminders('a')]);
    const kit = testJobs(on.jobs);
    const handlers = [
      on.jobs.handler(withdraw, async job => {
        await job.transactionalStep('cancel', em => on.jobs.in(em).cancelBySubject(subject));
        await job.step('again', () => job.em.transactional(em => on.jobs.in(em).cancelBySubject(subject)));
      }),
    ];

    await (isInside ? on.orm.em.fork().transactional(em => kit.drain({ em, handlers })) : kit.drain({ handlers }));

    expect(await states()).toEqual({ own: 'succeeded', a: 'cancelled' });
  });

  if (driver === 'sqlite') return;

  test('no job is cancelled while another is locked', async () => {
    await on.jobs.submit(reminders('a', 'b', 'c'));
    const em = on.orm.em.fork();
    await em.begin();
    await on.jobs.in(em).cancel('b');

    const call = on.jobs.cancelBySubject(subject);
    const meanwhile = await untilBlocked(on.orm)
      .then(states)
      .finally(() => em.commit());

    expect(await call).toEqual({ cancelled: 2, requested: 0, withdrawn: 0 });
    expect(meanwhile).toEqual({ a: 'queued', b: 'queued', c: 'queued' });
  });

  test("transactions that cancel and replace jobs don't deadlock", async () => {
    await on.jobs.submit(Array.from({ length: 30 }, (_, index) => remind.create(index % 2)));
    const replace = (order: number) =>
      on.orm.em.fork().transactional(async em => {
        const { cancelled } = await on.jobs.in(em).cancelBySubject(ofOrder(order), { names: ['remind'] });
        await on.jobs.stage(em, ship.create(order));
        return cancelled;
      });

    expect((await Promise.all([0, 1, 0, 1, 2, 2, 3].map(replace))).filter(Boolean)).toEqual([15, 15]);
  });

  test('at the default isolation, it finds jobs committed since the first read, and blocks no insert', async () => {
    await on.jobs.submit(reminders('old', 'finished'));
    const em = on.orm.em.fork();
    await em.begin(driver === 'postgresql' ? {} : { isolationLevel: IsolationLevel.REPEATABLE_READ });
    try {
      await em.execute('select id from durable_job');
      await on.jobs.submit(reminders('new'));
      await on.jobs.cancel('finished');

      expect(await on.jobs.in(em).cancelBySubject(subject)).toEqual({ cancelled: 2, requested: 0, withdrawn: 0 });
      await on.jobs.submit(reminders('later'));
    } finally {
      await em.commit();
    }

    expect(await states()).toEqual({ old: 'cancelled', finished: 'cancelled', new: 'cancelled', later: 'queued' });
  });

  if (driver === 'postgresql') return;

  test('it also finds them if the server allows no second connection', async () => {
    const user = dbNameOf(on.orm);
    await onMysqlServer(driver, `create user ${user} identified by 'one' with max_user_connections 1`);
    try {
      await onMysqlServer(driver, `grant all on ${user}.* to ${user}`);
      const { orm, jobs } = await openJobs(on, { user, password: 'one', pool: { min: 0, max: 1 } });
      await on.jobs.submit(reminders('old', 'finished'));
      const em = orm.em.fork();
      await em.begin({ isolationLevel: IsolationLevel.REPEATABLE_READ });
      await em.execute('select id from durable_job');
      await on.jobs.submit(reminders('new'));
      await on.jobs.cancel('finished');

      const result = await jobs
        .in(em)
        .cancelBySubject(subject)
        .finally(() => em.commit());

      expect(result).toEqual({ cancelled: 2, requested: 0, withdrawn: 0 });
      await closeOrm(orm);
    } finally {
      await onMysqlServer(driver, `drop user ${user}`);
    }
  });
});
