import { AsyncLocalStorage } from 'node:async_hooks';
import { afterEach, expect, jest, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { defineJob, defineMessage, defineWorkflow, InvalidOptionError, Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { DrainLimitError, testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { forEachDriver } from '../support/orm.ts';
import { Entry, step, useShop } from './shop.ts';

const job = (label: string) => step.create({ label }, { id: label });
const happened = defineMessage<{ label: string }>()({ name: 'happened', key: null, subscribers: [step] });
const entry = (id: string) => Object.assign(new Entry(), { id, text: '' });

forEachDriver(driver => {
  const shop = useShop(driver);
  const fork = () => shop.orm.em.fork();
  const inline = (then?: Parameters<typeof shop.step>[0]) => shop.kit.inline({ handlers: [shop.step(then)] });
  afterEach(() => void testJobs(shop.jobs));

  test.each<[string, () => Promise<unknown>]>([
    ['submit()', () => shop.submit('a')],
    ['stageAndFlush()', () => shop.jobs.stageAndFlush(fork().persist(entry('1')), job('a'))],
    ['transactional()', () => fork().transactional(em => shop.jobs.stage(em, job('a')))],
    ['a nested transaction', () => fork().transactional(em => em.transactional(it => shop.jobs.stage(it, job('a'))))],
    ['addAndFlush()', () => shop.jobs.outbox.addAndFlush(fork(), happened.create({ label: 'a' }))],
    ['outbox.add()', () => fork().transactional(em => shop.jobs.outbox.add(em, happened.create({ label: 'a' })))],
    ['execute()', () => shop.jobs.unitOfWork.execute(unit => unit.stage(job('a')))],
    [
      'consume()',
      () =>
        shop.jobs.unitOfWork.consume(happened.create({ label: '' }), 'c', async u => void (await u.stage(job('a')))),
    ],
    [
      'commit()',
      async () => {
        const em = fork();
        await em.begin();
        await shop.jobs.stageAndFlush(em.persist(entry('1')), job('a'));
        await em.flush();
        expect(shop.ran).toEqual([]);
        await em.commit();
      },
    ],
    [
      'a flush whose hook stages',
      () => {
        const em = shop.orm.em.fork({ cloneEventManager: true });
        em.getEventManager().registerSubscriber({
          afterCreate: async args => void (await shop.jobs.stage(args.em, job('a'))),
        });
        return em.persist(entry('1')).flush();
      },
    ],
    [
      'runNow()',
      async () => {
        await shop.jobs.submit(step.create({ label: 'a' }, { id: 'a', notBefore: new Date('2200-01-01') }));
        expect(shop.ran).toEqual([]);
        await shop.jobs.runNow('a');
      },
    ],
  ])('when %s resolves, its job and the job that this enqueues have run', async (_, enqueue) => {
    inline(async label => {
      if (label === 'a') await shop.jobs.unitOfWork.execute(unit => unit.stage(job('b')));
    });

    await enqueue();

    expect(shop.ran).toEqual(['a', 'b']);
  });

  test('a rollback runs nothing, not even other due jobs', async () => {
    await shop.submit('earlier');
    inline();

    await shop.rolledBack(em => shop.jobs.stageAndFlush(em, job('a')));

    expect(shop.ran).toEqual([]);
  });

  test('a forgotten await of a failing call still fails the commit', async () => {
    inline();
    await shop.submit('a');

    const other = step.create({ label: 'other' }, { id: 'a' });
    const committing = fork().transactional(async em => void shop.jobs.stageAndFlush(em, other));

    await expect(committing).rejects.toMatchObject({ code: 'JOB_IDENTITY_CONFLICT' });
  });

  test('each concurrent request finds its own jobs done', async () => {
    const done = new Set<string>();
    inline(async label => {
      await fork().persist(entry(label)).flush();
      await new Promise(setImmediate);
      done.add(label);
      if (!label.endsWith('+')) await shop.submit(`${label}+`);
    });

    const request = async (label: string, index: number) => {
      await (index % 2 ? shop.submit(label) : fork().transactional(em => shop.jobs.stage(em, job(label))));
      return done.has(label) && done.has(`${label}+`);
    };

    expect(await Promise.all([...'abcdefgh'].map(request))).not.toContain(false);
    expect(shop.ran).toHaveLength(16);
  });

  test("a request waits for its job when another request's drain has claimed it", async () => {
    const done: string[] = [];
    inline(async label => {
      for (let turn = 0; label === 'slow' && turn < 200; turn++) await new Promise(setImmediate);
      done.push(label);
    });

    const request = async (label: string, priority: number) => {
      await shop.jobs.submit(step.create({ label }, { priority }));
      return done.includes(label);
    };

    expect(await Promise.all([request('slow', 0), request('urgent', 1)])).toEqual([true, true]);
  });

  test('a handler can wait for a job that it has submitted', async () => {
    inline(async label => {
      if (label !== 'parent') return;
      await shop.submit('child');
      return (await shop.jobs.wait('child', { timeout: '3s' })).state;
    });

    await shop.submit('parent');

    expect(await shop.jobs.get('parent')).toMatchObject({ resultRef: 'succeeded' });
  });

  test('a handler can send its application a request that enqueues a job', async () => {
    const asServer = AsyncLocalStorage.snapshot();
    inline(label => (label === 'caller' ? asServer(() => shop.submit('called')) : undefined));

    await shop.submit('caller');

    expect(shop.ran).toEqual(['caller', 'called']);
  });

  test("a handler doesn't inherit the request's context", async () => {
    const user = new AsyncLocalStorage<string>();
    inline(() => `${user.getStore()} ${shop.orm.em.isInTransaction()}`);

    await user.run('ada', () =>
      RequestContext.create(shop.orm.em, () => shop.orm.em.transactional(em => shop.jobs.stage(em, job('a')))),
    );

    expect(await shop.jobs.get('a')).toMatchObject({ resultRef: 'undefined false' });
  });

  test('a signal resumes its workflow', async () => {
    const approval = defineWorkflow<null>()({ name: 'approval', steps: [], signals: { approved: true } });
    const handler = shop.jobs.handler(
      approval,
      async it => void (await it.waitForSignal('approved', { timeout: '1d' })),
    );
    shop.kit.inline({ handlers: [handler] });

    await shop.jobs.submit(approval.create(null, { id: 'w' }));
    await shop.jobs.signal(approval, 'w', 'approved');

    expect(await shop.jobs.get('w')).toMatchObject({ state: 'succeeded' });
  });

  test('a scope that was created earlier runs its jobs too, also in `MemoryJobs`', async () => {
    for (const jobs of [new Jobs({ orm: shop.orm }), new MemoryJobs() as unknown as Jobs]) {
      const tenant = jobs.scope('t');
      await jobs.submit(step.create({ label: 'a' }, { id: 'a', scope: 't', notBefore: new Date('2200-01-01') }));
      testJobs(jobs).inline({ handlers: [jobs.handler(step, () => {})] });

      await tenant.runNow('a');

      expect(await jobs.scope('t').get('a')).toMatchObject({ state: 'succeeded' });
    }
  });

  test('a spy that precedes it stays a spy, and restoring that leaves later tests inline', async () => {
    const jobs = new Jobs({ orm: shop.orm });
    const spy = jest.spyOn(jobs, 'submit');
    testJobs(jobs).inline({ handlers: [shop.step()] });
    await jobs.submit(job('a'));
    expect(Reflect.get(jobs, 'submit')).toHaveBeenCalledTimes(1);

    spy.mockRestore();
    testJobs(jobs).inline({ handlers: [shop.step()] });
    await jobs.submit(job('b'));

    expect(shop.ran).toEqual(['a', 'b']);
  });

  test("errors of handlers and of the drain go to onError, and the application's call succeeds", async () => {
    const errors: unknown[] = [];
    const failing = shop.step(async label => {
      await shop.submit(`${label}+`);
      throw new Error(label);
    });
    shop.kit.inline({ handlers: [failing], limit: 2, onError: error => errors.push(error) });

    await fork().transactional(em => shop.jobs.stage(em, job('a')));

    expect(errors).toEqual([new Error('a'), new Error('a+'), expect.any(DrainLimitError)]);
  });

  test('it ends with stop(), with its block, and with a new kit for the same ORM', async () => {
    inline().stop();
    await shop.submit('a');
    inline()[Symbol.dispose]();
    await shop.submit('b');
    inline();
    testJobs(new Jobs({ orm: shop.orm, notifications: false }));
    await shop.submit('c');

    expect(shop.ran).toEqual([]);
  });

  test("an explicit drain counts the jobs that its handlers' commits enqueue", async () => {
    const handlers = [shop.step(label => (label === 'a' ? shop.submit('b') : undefined))];
    shop.kit.inline({ handlers });
    await shop.jobs.submit(step.create({ label: 'a' }, { delay: '1h' }));

    shop.kit.clock.advance('1h');

    expect(await shop.kit.drain({ handlers })).toEqual({ succeeded: 2, failed: 0 });
  });

  test("MemoryJobs runs jobs after submit(), a mock's stage() and a real commit", async () => {
    const jobs = new MemoryJobs({ logger: new Log() });
    const write = jobs.handler(step, ({ payload }) => fork().persist(entry(payload.label)).flush());
    testJobs(jobs).inline({ handlers: [write] });

    await jobs.submit(job('a'));
    await jobs.stage({}, job('b'));
    await shop.rolledBack(em => jobs.stage(em, job('lost')));
    await fork().transactional(em => jobs.stageAndFlush(em, job('c')));

    expect(await shop.countsOf('entry')).toEqual([3]);
  });
});

test('invalid options throw at once', () => {
  const jobs = new MemoryJobs();
  const handlers = [jobs.handler(defineJob()({ name: 'any' }), () => {})];

  for (const options of [{ handlers: [] }, { handlers, onError: 1 }, { handlers, throwErrors: true }]) {
    expect(() => testJobs(jobs).inline(options as never)).toThrow(InvalidOptionError);
  }
});
