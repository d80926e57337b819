import { describe, expect, test } from '@jest/globals';
import { AsyncResource } from 'node:async_hooks';
import { defineJob, defineWorkflow, jobEntities, Jobs, PermanentError, type JobOf } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { closeOrm, dbNameOf, isMysql, openOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { aDay, fail } from './flow.ts';
import { forEachDatabase, forEachStore, type Em, type StepWorld } from './support.ts';

type Order = { order: number };

const undo = defineJob<Order>()({ name: 'undo', queue: 'refunds', priority: 3 });
const options = {
  name: 'book',
  steps: ['charge', 'trip'],
  signals: { accepted: true },
  subject: () => 'order',
} as const;
const book = defineWorkflow<Order>()({ ...options, onCancel: undo });
const withoutOption = defineWorkflow<Order>()(options);
const all = { limit: 'all' } as const;
const notBefore = new Date('2200-01-01');
const refusal = { code: 'INVALID_OPTION', option: 'redo' };

type Booking = JobOf<typeof book, Em>;

async function chargeAndWait(job: Booking): Promise<void> {
  await job.step('charge', () => 'ch-1');
  await job.waitForSignal('accepted', aDay);
}

function callsOf(world: StepWorld) {
  const submit = (given = {}) => world.jobs.submit(book.create({ order: 1 }, { id: 'j', ...given }));
  const run = (handler = chargeAndWait, definition = book) => world.drain(world.jobs.handler(definition, handler));

  return {
    submit,
    run,
    aWaitingBooking: () => submit().then(() => run()),
    runCancelJobs: () => world.drain(world.jobs.handler(undo, () => {})),
    /** Each cancel job as the id of its original and its own state. */
    async cancelJobs(): Promise<string[]> {
      const { jobs } = await world.jobs.admin.list({ names: ['undo'] });
      const details = await Promise.all(jobs.map(({ id }) => world.jobs.get(id, { payload: true })));
      return details.map(job => `${job!.failure!.id} ${job!.state}`).sort();
    },
  };
}

forEachStore(world => {
  const { submit, run, aWaitingBooking, runCancelJobs, cancelJobs } = callsOf(world);

  test.each<[string, () => Promise<unknown>]>([
    ['cancel()', () => world.jobs.cancel('j')],
    ['cancel() with an actor', () => world.jobs.cancel('j', { actor: 'ops' })],
    ['cancelWorkflow()', () => world.jobs.cancelWorkflow('j')],
    ['cancelBySubject()', () => world.jobs.cancelBySubject('order')],
    ['cancelAll() of a subject', () => world.jobs.scope('').cancelAll({ subject: 'order' }, all)],
    ['cancelAll() of everything', () => world.jobs.admin.cancelAll({}, all)],
  ])('%s enqueues one cancel job while no executor runs, and leaves it alone when repeated', async (_, cancel) => {
    await aWaitingBooking();

    await Promise.all([cancel(), cancel()]);
    await cancel();

    expect(await world.stateOf('j')).toBe('cancelled');
    expect(await cancelJobs()).toEqual(['j queued']);
  });

  test("a cancel job has its own options, the original's data, and can read the original's steps", async () => {
    const seen: unknown[] = [];
    await submit({ scope: 'acme', metadata: { by: 'ann' } });
    await run();
    await world.jobs.scope('acme').cancel('j');

    await world.drain(
      world.jobs.handler(undo, async ({ id, scope, payload, failure }) => {
        const jobs = world.jobs.scope(scope);
        seen.push(payload, failure, await jobs.get(id), await jobs.steps(failure!.id, { payload: true }));
      }),
    );

    expect(seen).toMatchObject([
      { order: 1 },
      { id: 'j', name: 'book', state: 'interrupted', reason: 'cancel_requested', message: null },
      { scope: 'acme', queue: 'refunds', priority: 3, subject: 'order', metadata: { by: 'ann' } },
      [{ name: 'charge', valueText: '"ch-1"' }, { name: 'accepted' }],
    ]);
  });

  test('a workflow that has succeeded gets no cancel job', async () => {
    await submit();
    await run(async () => {});

    expect(await world.jobs.cancel('j')).toBe('finished');
    expect(await cancelJobs()).toEqual([]);
  });

  test("a workflow that hasn't begun gets none, and can be retried", async () => {
    await world.start([world.jobs.handler(book, chargeAndWait)]);
    await submit({ notBefore });
    await world.jobs.cancel('j');

    expect(await cancelJobs()).toEqual([]);
    expect(await world.jobs.retry('j')).toBe('queued');
  });

  test.each(['returns', 'throws'])('a running workflow gets it when its handler %s, and not before', async end => {
    const [reached, released] = [latch(), latch()];
    await submit();
    await world.start([
      world.jobs.handler(book, async () => {
        reached.open();
        await released.opened;
        if (end === 'throws') throw new PermanentError('declined');
      }),
    ]);
    await reached.opened;

    expect(await world.jobs.cancel('j')).toBe('requested');
    expect(await cancelJobs()).toEqual([]);
    released.open();
    await world.settled('j');

    expect(await cancelJobs()).toEqual(['j queued']);
  });

  test.each(['recover', 'release'] as const)('the store inserts it once when it has to %s the attempt', async call => {
    const { store } = world.jobs;
    await aWaitingBooking();
    await world.jobs.signal(book, 'j', 'accepted');
    await store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    const attempt = (await store.tryStart({ scope: '', id: 'j' }, 'e'))!;
    await world.jobs.cancel('j');

    const end = () => store[call]([attempt], { requeue: 'declared', reason: 'lease_lapsed' });
    await Promise.all([end(), end()]);

    expect(await cancelJobs()).toEqual(['j queued']);
  });

  test('`cancelWorkflow()` compensates the owner and each member that has begun', async () => {
    const members = [book.create({ order: 2 }, { id: 'begun' }), book.create({ order: 3 }, { id: 'later', notBefore })];
    await submit();
    await run(async job => {
      if (job.id !== 'j') return chargeAndWait(job);

      await job.transactionalStep('charge', em => job.stageBatch(em, 'trip', members));
      await job.waitForBatch('trip', aDay);
    });

    expect(await world.jobs.cancelWorkflow('j')).toEqual({ job: 'cancelled', descendants: 2 });
    expect(await cancelJobs()).toEqual(['begun queued', 'j queued']);
  });

  test('a bulk call compensates more workflows than one statement holds', async () => {
    await world.jobs.submit(Array.from({ length: 105 }, (_, order) => book.create({ order })));
    await run(job => job.sleep('trip', '1d'));

    expect(await world.jobs.scope('').cancelAll({}, all)).toEqual({ matched: 105, affected: 105 });
    expect(await world.jobs.scope('').cancelAll({}, { ...all, preview: true })).toEqual({ matched: 105, affected: 0 });
  });

  test('a bulk call tells jobs apart by scope and exact id', async () => {
    const ids = ['1', '01', 'J', 'a"\\\'?', '{a:1},', '__proto__'];
    await submit({ id: 'j', scope: 'acme' });
    for (const id of ids) await submit({ id });
    await run();
    await world.jobs.submit(withoutOption.create({ order: 2 }, { id: 'j' }));
    await run(chargeAndWait, withoutOption);

    expect(await world.jobs.admin.cancelAll({}, all)).toEqual({ matched: 8, affected: 8 });

    const { jobs } = await world.jobs.admin.list({ names: ['undo'] });
    const details = await Promise.all(jobs.map(job => world.jobs.scope(job.scope).get(job.id, { payload: true })));
    expect(details.map(job => `${job!.scope}/${job!.failure!.id}`).sort()).toEqual(
      ['acme/j', ...ids.map(id => `/${id}`)].sort(),
    );
  });

  test('`cancelAll()` cancels a cancel job that its filter names, and any failure job', async () => {
    const failing = defineJob<Order>()({ name: 'failing', onFailure: undo });
    await world.jobs.submit(failing.create({ order: 2 }, { id: 'f' }));
    await world.drain(world.jobs.handler(failing, () => fail(new PermanentError('declined'))));
    await aWaitingBooking();

    await world.jobs.scope('').cancelAll({}, all);
    expect(await cancelJobs()).toEqual(['f cancelled', 'j queued']);
    await world.jobs.scope('').cancelAll({ names: ['undo'] }, all);
    expect(await cancelJobs()).toEqual(['f cancelled', 'j cancelled']);
  });

  test('a workflow that was waiting before the option was deployed follows any active executor that has it', async () => {
    await submit();
    await run(chargeAndWait, withoutOption);
    await world.start([world.jobs.handler(book, chargeAndWait)]);
    await world.start([world.jobs.handler(withoutOption, chargeAndWait)]);

    await world.jobs.cancel('j');

    expect(await cancelJobs()).toEqual(['j queued']);
    await expect(world.jobs.resurrect('j')).rejects.toMatchObject(refusal);
  });

  test('each attempt stores the deployed cancel job', async () => {
    const changed = defineWorkflow<Order>()({
      ...options,
      onCancel: defineJob<Order>()({ name: 'undo', version: '2' }),
    });
    await aWaitingBooking();
    await world.jobs.runNow('j');
    await run(chargeAndWait, changed);
    await world.jobs.cancel('j');

    expect((await world.jobs.admin.list({ names: ['undo'] })).jobs).toMatchObject([{ version: '2' }]);
  });

  test.each([
    ['its own limit key', true, 'refunds'],
    ["no limit key of the workflow's failure job", false, undefined],
  ])('a cancel job has %s', async (_, isSame, limitKey) => {
    const limited = defineJob<Order>()({
      name: isSame ? 'undo' : 'alert',
      limit: { key: () => 'refunds', concurrency: 1 },
    });
    const both = defineWorkflow<Order>()({ ...options, onFailure: limited, onCancel: isSame ? limited : undo });
    await world.jobs.submit(both.create({ order: 1 }, { id: 'j' }));
    await run(chargeAndWait, both);
    await world.jobs.cancel('j');

    expect((await world.jobs.admin.list({ names: ['undo'] })).jobs.map(job => job.limitKey)).toEqual([limitKey]);
  });

  test('`drain()` runs the cancel job of a workflow that cancels itself, also in a replay', async () => {
    const handlers = [
      world.jobs.handler(book, async job => {
        await job.step('charge', () => 1);
        await job.step('trip', () => world.jobs.cancel('j'));
      }),
      world.jobs.handler(undo, () => {}),
    ];
    await submit();
    const kit = testJobs(world.jobs);
    kit.clock.restore();

    expect(await kit.drain({ handlers, replay: true })).toMatchObject({ cancelled: 1, succeeded: 1 });
  });

  describe('a compensated workflow', () => {
    const aCancelledBooking = () => aWaitingBooking().then(() => world.jobs.cancel('j'));

    test.each<[string, () => Promise<unknown>]>([
      ['retry()', () => world.jobs.retry('j')],
      ['retry() with children', () => world.jobs.retry('j', { children: true })],
      ['resurrect()', () => world.jobs.resurrect('j')],
      ['resurrect() with an empty `redo`', () => world.jobs.resurrect('j', { redo: [], children: true })],
    ])('refuses %s, also after its cancel job is deleted', async (_, call) => {
      await aCancelledBooking();
      await runCancelJobs();
      await world.jobs.scope('').purge({ names: ['undo'] }, all);

      await expect(call()).rejects.toMatchObject({ ...refusal, message: expect.stringContaining('may have undone') });
      expect(await world.stateOf('j')).toBe('cancelled');
    });

    test.each(['retry', 'resurrect'] as const)(
      'is skipped by `deadLetters.%s()`, which requeues the others',
      async call => {
        await aCancelledBooking();
        await world.jobs.submit(withoutOption.create({ order: 2 }, { id: 'plain' }));
        await run(chargeAndWait, withoutOption);
        await world.jobs.cancel('plain');

        expect(await world.jobs.deadLetters[call]({ states: ['cancelled'] }, all)).toEqual({ matched: 2, affected: 1 });
        expect([await world.stateOf('j'), await world.stateOf('plain')]).toEqual(['cancelled', 'queued']);
      },
    );

    test('names its cancel job in `whyWaiting()`, which advises no retry', async () => {
      await aCancelledBooking();
      const [cancelJob] = (await world.jobs.admin.list({ names: ['undo'] })).jobs;

      expect(await world.jobs.whyWaiting('j')).toMatchObject({
        cancelJobId: cancelJob!.id,
        text: expect.stringMatching(/undoes its steps\. To run it again, enqueue a new job\.$/),
      });
    });

    test('refuses `redo` until a cancelled cancel job is deleted', async () => {
      await aCancelledBooking();
      await world.jobs.scope('').cancelAll({ names: ['undo'] }, all);

      await expect(world.jobs.resurrect('j', { redo: ['accepted'] })).rejects.toMatchObject(refusal);
      await world.jobs.scope('').purge({ names: ['undo'] }, all);
      expect(await world.jobs.resurrect('j', { redo: ['accepted'] })).toBe('queued');
    });

    test('continues with `redo` once its cancel job has succeeded, and is compensated again', async () => {
      const redo = () => world.jobs.resurrect('j', { redo: ['charge'] });
      await aCancelledBooking();

      await expect(redo()).rejects.toMatchObject({ ...refusal, message: expect.stringContaining('has succeeded') });
      await world.drain(world.jobs.handler(undo, () => fail(new PermanentError('bank down'))));
      await expect(redo()).rejects.toMatchObject(refusal);
      await world.jobs.deadLetters.resurrect({}, all);
      await runCancelJobs();
      expect(await redo()).toBe('queued');
      expect(await world.history('j')).toEqual([':onCancel sent', 'accepted open']);
      await run();
      await world.jobs.cancel('j');

      expect(await cancelJobs()).toEqual(['j queued', 'j succeeded']);
      await expect(redo()).rejects.toMatchObject(refusal);
    });
  });
});

forEachDatabase(
  world => {
    const { submit, run, aWaitingBooking, cancelJobs } = callsOf(world);
    const inTransaction = <T>(work: (em: Em) => Promise<T>) => world.orm.em.fork().transactional(work);

    test("the cancel job commits and rolls back with the application's transaction, and wakes an executor", async () => {
      await aWaitingBooking();
      await world.start([world.jobs.handler(undo, () => {})]);

      await inTransaction(em =>
        world.jobs
          .in(em)
          .cancel('j')
          .then(() => fail()),
      ).catch(String);
      expect(await cancelJobs()).toEqual([]);
      await inTransaction(em => world.jobs.in(em).cancel('j'));

      await until(async () => String(await cancelJobs()) === 'j succeeded');
      await expect(inTransaction(em => world.jobs.in(em).resurrect('j'))).rejects.toMatchObject(refusal);
    });

    test('a workflow stays uncancelled if its cancel job is not stored', async () => {
      const em = world.orm.em.fork();
      await aWaitingBooking();
      await em.execute('create unique index one_per_subject on durable_job (subject)');

      await expect(world.jobs.cancel('j')).rejects.toThrow();
      await em.execute(`drop index one_per_subject ${world.driver!.startsWith('m') ? 'on durable_job' : ''}`);

      expect(await world.stateOf('j')).toBe('queued');
    });

    test('without the table of steps, a cancel follows the active executors', async () => {
      const em = world.orm.em.fork();
      await aWaitingBooking();
      await world.start([world.jobs.handler(book, chargeAndWait)]);
      await em.execute('alter table durable_job_step rename to put_aside');

      await inTransaction(within => world.jobs.in(within).cancel('j')).finally(() => {
        return em.execute('alter table put_aside rename to durable_job_step');
      });

      expect(await cancelJobs()).toEqual(['j queued']);
    });

    if (world.driver === 'sqlite') return;

    describe.each([
      ['default options', {}],
      // The library can't open a connection of its own then, with which it reads past MySQL's old snapshots.
      ...(isMysql(world.driver!) ? [['a function as `driverOptions`', { driverOptions: () => ({}) }] as const] : []),
    ])('with %s', (_, options) => {
      async function inOwnTransaction(work: (em: Em, jobs: Jobs<Em>) => Promise<void>): Promise<void> {
        const orm = await openOrm(world.driver!, jobEntities, { dbName: dbNameOf(world.orm), ...options });
        const jobs = new Jobs({ orm, clock: world.clock, notifications: false });

        await orm.em
          .fork()
          .transactional(em => work(em, jobs))
          .finally(() => closeOrm(orm));
      }

      test('a transaction compensates a workflow that has begun since its first read', async () => {
        const [read, released] = [latch(), latch()];
        await submit();
        const cancelling = inOwnTransaction(async (em, jobs) => {
          await em.execute('select count(*) from durable_job_step');
          read.open();
          await released.opened;
          await jobs.in(em).cancel('j');
        });
        await read.opened;
        await run();
        released.open();
        await cancelling;

        expect(await cancelJobs()).toEqual(['j queued']);
      });

      test('a transaction compensates a workflow that has begun since, after changing it itself', async () => {
        const begin = AsyncResource.bind(() => run());
        await submit();

        await inOwnTransaction(async (em, jobs) => {
          await em.execute('select count(*) from durable_job_step');
          await begin();
          await jobs.in(em).runNow('j');
          await jobs.in(em).cancel('j');
        });

        expect(await cancelJobs()).toEqual(['j queued']);
      });

      test('a transaction refuses `redo` beside a cancel job that was enqueued since its first read', async () => {
        const cancel = AsyncResource.bind(() => world.jobs.cancel('j'));
        await aWaitingBooking();

        const redone = inOwnTransaction(async (em, jobs) => {
          await em.execute('select count(*) from durable_job_step');
          await cancel();
          await jobs.in(em).resurrect('j', { redo: ['charge'] });
        });

        await expect(redone).rejects.toMatchObject(refusal);
      });

      test('a transaction that has cancelled a job without steps holds up no other workflow', async () => {
        const plain = defineJob<null>()({ name: 'plain' });
        const [cancelled, released] = [latch(), latch()];
        await world.jobs.submit(plain.create(null, { id: 'p' }));
        await world.drain(world.jobs.handler(plain, () => fail()));
        const cancelling = inOwnTransaction(async (em, jobs) => {
          await jobs.in(em).cancel('p');
          cancelled.open();
          await released.opened;
        });
        await cancelled.opened;

        // The id lies in the same gap of the primary key as that of the cancelled job.
        await submit({ id: 'q' })
          .then(() => run())
          .finally(() => released.open());
        await cancelling;

        expect(await world.history('q')).toContain('charge done');
      });
    });
  },
  { file: true },
);
