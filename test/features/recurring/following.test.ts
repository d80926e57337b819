import { expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { z } from 'zod';
import { registerHandler } from '../../../src/core/attempts/handler.ts';
import type { AnyDefinition } from '../../../src/core/job/definition.ts';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob, InvalidOptionError, InvalidSubmissionError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { until } from '../../support/until.ts';
import { forEachStore } from './every-store.ts';

const dayMs = 86_400_000;
const cron = '0 9 * * *';
const report = (options: object = {}) => defineJob<null>()({ name: 'report', ...options });
const handler = (definition: AnyDefinition) => registerHandler(definition, () => {});
const byScope = { key: (_: unknown, { scope }: { scope: string }) => scope, concurrency: 1 };
const other = handler(defineJob<null>()({ name: 'other' }));

forEachStore(app => {
  const tenant = () => app.jobs.scope('acme').recurring;
  const jobs = async () => (await app.jobs.admin.list()).jobs;

  async function drain(...handlers: Array<ReturnType<typeof handler>>) {
    const kit = testJobs(app.jobs);
    return kit.drain({ handlers }).finally(() => kit.clock.restore());
  }

  const changed = report({
    queue: 'reports',
    priority: 5,
    maxAttempts: 3,
    onInterrupt: 'requeue',
    retry: { lifetime: '1h' },
    subject: () => 'books',
    limit: byScope,
  });
  const followed = {
    queue: 'reports',
    priority: 5,
    maxAttempts: 3,
    onInterrupt: 'requeue',
    subject: 'books',
    limitKey: 'acme',
  };

  test('an executor without the definition, and runNow(), use the options that another has refreshed', async () => {
    await tenant().upsert('r', { cron, job: report().create(null, { metadata: { by: 'Ada' } }) });
    await drain(handler(changed));

    app.clock.advance(dayMs);
    await drain(other);
    const { id } = (await tenant().runNow('r'))!;

    expect(await jobs()).toMatchObject([followed, followed]);
    expect((await jobs()).map(job => job.metadata)).toEqual([{ by: 'Ada' }, { by: 'Ada' }]);
    expect((await app.jobs.scope('acme').get(id, { payload: true }))!.retryUntil).toBeInstanceOf(Date);
  });

  test("the options passed to create() stay, even if they equalled the definition's", async () => {
    const passed = { queue: 'default', priority: 0, maxAttempts: 10, onInterrupt: 'requeue', subject: null } as const;
    await tenant().upsert('r', { cron, job: report().create(null, { ...passed, keep: 'everything', retry: {} }) });

    app.clock.advance(dayMs);
    await drain(
      handler(
        report({
          queue: 'q',
          priority: 1,
          maxAttempts: 2,
          subject: () => 's',
          keep: 'nothing',
          retry: { lifetime: '1h' },
        }),
      ),
    );

    const [job] = await jobs();
    expect(job).toMatchObject({ queue: 'default', priority: 0, maxAttempts: 10, onInterrupt: 'requeue' });
    expect(job).not.toHaveProperty('subject');
    expect((await app.jobs.scope('acme').get(job!.id, { payload: true }))!.retryUntil).toBeNull();
  });

  test('a passed `keep` yields to a new rate limit, which counts attempts', async () => {
    await tenant().upsert('r', { cron, job: report().create(null, { keep: 'nothing' }) });

    app.clock.advance(dayMs);
    await drain(handler(report({ limit: { rate: { max: 1, per: '1h' } } })));

    expect(await jobs()).toMatchObject([{ state: 'succeeded', limitKey: 'report' }]);
    expect(await app.jobs.scope('acme').get((await jobs())[0]!.id, { payload: true })).not.toHaveProperty('keep');
  });

  const request = new AsyncLocalStorage<{ user: string }>();

  test.each([
    ['differ', () => `user:${request.getStore()?.user ?? 'nobody'}`],
    ['throw', () => `user:${request.getStore()!.user}`],
  ])("a limit key and subject that %s outside the caller's context stay, and the rest follows", async (_, key) => {
    const options = { limit: { key, concurrency: 1 }, subject: key };
    const create = () => report(options).create();
    await request.run({ user: 'ada' }, () => tenant().upsert('r', { cron, job: create() }));
    await tenant().upsert('s', { cron, job: request.run({ user: 'ada' }, create) });

    app.clock.advance(dayMs);
    await drain(handler(report({ ...options, priority: 5 })));

    const job = { limitKey: 'user:ada', subject: 'user:ada', priority: 5 };
    expect(await jobs()).toMatchObject([job, job]);
    expect(app.log.of('schedule_refused')).toEqual([]);
  });

  test('a removed limit and subject leave the schedule', async () => {
    await tenant().upsert('r', { cron, job: changed.create() });
    await drain(handler(report()));

    const job = await tenant().runNow('r');

    expect([job!.queue, job!.limitKey, job!.subject]).toEqual(['default', undefined, undefined]);
  });

  test("with `keep: 'nothing'`, an occurrence leaves no job and doesn't fire again", async () => {
    const sweep = defineJob<null>()({ name: 'sweep', keep: 'nothing' });
    const declaring = withSchedule(handler(sweep), declaredSchedule(sweep, undefined, { cron }, 0));
    const handlers = [handler(report({ keep: 'nothing' })), declaring];
    await tenant().upsert('r', { cron, job: report({ keep: 'nothing' }).create(null, { id: 'ignored' }) });
    await drain(declaring);
    app.clock.advance(dayMs);

    await drain(other);
    expect(await drain(...handlers)).toMatchObject({ succeeded: 2 });
    await tenant().upsert('r', { cron, job: report({ keep: 'nothing' }).create() });

    expect(await drain(...handlers)).toMatchObject({ succeeded: 0 });
    expect(await jobs()).toEqual([]);
    expect(app.log.of('keep_overridden')).toEqual([]);
  });

  test('runUntilIdle() fires with its definition, and then refreshes the schedules', async () => {
    await tenant().upsert('r', { cron, job: report().create() });
    app.clock.advance(dayMs);

    await app.jobs.executor({ handlers: [handler(changed)] as never }).runUntilIdle();

    expect(await jobs()).toMatchObject([{ ...followed, state: 'succeeded' }]);
    expect(await tenant().get('r')).toMatchObject({ queue: 'reports' });
  });

  test("the newest release refreshes a schedule, also after an old process's upsert, and a rollback restores it", async () => {
    const upsert = () => tenant().upsert('r', { cron, job: report().create() });
    const priorityIs = (priority: number) => until(async () => (await tenant().runNow('r'))?.priority === priority);
    await upsert();
    await app.start(handler(report({ priority: 1 })));
    await priorityIs(1);

    const deployed = await app.start(handler(report({ priority: 2 })));
    await priorityIs(2);
    await upsert();
    await priorityIs(2);
    await deployed.stop();

    await priorityIs(1);
  });

  const runOn = (queues: string[], definition: AnyDefinition) => {
    return app.jobs.executor({ handlers: [handler(definition)] as never, queues }).runUntilIdle();
  };

  test("an executor leaves the schedule in another service's queue alone, also while that service is down", async () => {
    await tenant().upsert('r', { cron, job: report({ queue: 'eu' }).create() });
    app.clock.advance(dayMs);

    await runOn(['us'], report({ queue: 'us', priority: 5 }));

    expect(await jobs()).toMatchObject([{ queue: 'eu', priority: 0, state: 'queued' }]);
    expect(await tenant().get('r')).toMatchObject({ queue: 'eu' });
  });

  test('an executor moves a schedule only to a queue that it serves', async () => {
    await tenant().upsert('r', { cron, job: report({ queue: 'reports' }).create() });
    app.clock.advance(dayMs);

    await runOn(['reports'], report({ priority: 5 }));
    expect(await jobs()).toMatchObject([{ queue: 'reports', priority: 5, state: 'succeeded' }]);

    await runOn(['reports', 'default'], report());
    expect(await tenant().get('r')).toMatchObject({ queue: 'default' });
  });

  test('a release without a limit fires a schedule with the key that a newer one has stored', async () => {
    await tenant().upsert('r', { cron, job: report({ limit: byScope }).create() });
    app.clock.advance(dayMs);

    await runOn(['default'], report());

    expect(await jobs()).toMatchObject([{ limitKey: 'acme', state: 'succeeded' }]);
  });

  test('a schedule of an older version waits, is reported, and follows the definition that converts it', async () => {
    const cents = defineJob<{ cents: number }>()({ name: 'fee' });
    const options = { name: 'charge', version: '2', queue: 'fees', schema: z.object({ euros: z.number() }) } as const;
    const euros = defineJob({
      ...options,
      from: { fee: { '1': (old: { cents: number }) => ({ euros: old.cents / 100 }) } },
      limit: { key: payload => `euros:${payload.euros}`, concurrency: 1 },
    });
    const charged: number[] = [];
    await tenant().upsert('r', { cron, job: cents.create({ cents: 500 }) });
    const without = await app.start(handler(defineJob({ ...options, name: 'fee' })));

    const lane = { queue: 'default', name: 'fee', version: '1', schedules: 1 };
    expect(await app.jobs.admin.unknown()).toEqual([{ ...lane, queued: 0 }]);
    expect(await app.jobs.health()).toMatchObject({ status: 'degraded', problems: ['recurring_unserved'] });
    await tenant().runNow('r');
    expect(await app.jobs.admin.unknown()).toEqual([{ ...lane, queued: 1 }]);
    await without.stop();

    app.clock.advance(dayMs);
    await drain(registerHandler(euros, job => void charged.push(job.payload.euros)));

    expect(charged).toEqual([5, 5]);
    expect((await jobs())[0]).toMatchObject({ name: 'fee', version: '1', queue: 'fees', limitKey: 'euros:5' });
  });

  test('the releases before and after a rename fire one declared schedule', async () => {
    const renamed = report({ name: 'summary', from: { report: { '1': () => null } } });
    const declaring = (each: AnyDefinition) => withSchedule(handler(each), declaredSchedule(each, null, { cron }, 0));
    await drain(declaring(report()));
    app.clock.advance(dayMs);

    await drain(declaring(renamed));
    await drain(declaring(report()));

    expect(await jobs()).toMatchObject([{ name: 'summary', state: 'succeeded' }]);
  });

  test.each([
    ['dropped', { from: { report: {} } }, {}],
    ['added late', {}, { from: { report: {} } }],
  ])(
    "an executor refuses a former name that is %s, which would change a declared schedule's id",
    async (_, before, after) => {
      const declaring = (options: object) => {
        const definition = report({ name: 'summary', ...options });
        return withSchedule(handler(definition), declaredSchedule(definition, null, { cron }, 0));
      };
      await app.start(declaring(before));

      await expect(app.start(declaring(after))).rejects.toThrow(/as its first name|Its limit, schedule/);
    },
  );

  test('a payload that the deployed schema refuses is reported until a definition accepts it', async () => {
    await tenant().upsert('r', { cron, job: report().create() });
    await app.start(handler(defineJob({ name: 'report', schema: z.object({ month: z.string() }) })));

    await until(async () => (await tenant().get('r'))?.isRefused === true);
    expect(await app.jobs.admin.unknown()).toMatchObject([{ name: 'report', schedules: 1, isRefused: true }]);
    expect(await app.jobs.health()).toMatchObject({ status: 'degraded', problems: ['recurring_unserved'] });
    expect(app.log.of('schedule_refused')).toMatchObject([{ name: 'report', scope: 'acme', id: 'r' }]);

    await app.start(handler(report()));
    await until(async () => (await app.jobs.health()).status === 'ok');
  });

  test('between the runs of executors, only admin.unknown() lists a schedule', async () => {
    await tenant().upsert('r', { cron, job: report().create() });

    expect(await app.jobs.admin.unknown()).toMatchObject([{ name: 'report', schedules: 1 }]);
    expect(await app.jobs.health()).not.toHaveProperty('problems');
  });

  test('neither a paused schedule nor that of a deleted decorator is reported', async () => {
    await tenant().upsert('r', { cron, job: report().create() });
    await drain(withSchedule(handler(report()), declaredSchedule(report(), undefined, { cron }, 0)));
    await tenant().pause('r');

    await app.start(other);

    expect(await app.jobs.admin.unknown()).toEqual([]);
    expect(await app.jobs.health()).not.toHaveProperty('problems');
  });

  test("a schedule's job gets its scope, also for the limit key, and can't name another", async () => {
    await tenant().upsert('r', { cron, job: changed.create() });

    expect(await tenant().runNow('r')).toMatchObject({ scope: 'acme', limitKey: 'acme' });
    for (const scope of ['', 'globex']) {
      await expect(tenant().upsert('r', { cron, job: report().create(null, { scope }) })).rejects.toThrow(
        InvalidOptionError,
      );
    }
  });

  test('a job from a package with its own copy of 1.6 keeps its options, and gains a missing limit', async () => {
    const job = {
      ...report({ priority: 7 }).create(null, { scope: 'acme' }),
      [Symbol.for('mikro-orm-jobs.submission')]: true,
    };
    await tenant().upsert('r', { cron, job });
    app.clock.advance(dayMs);

    await runOn(['default'], report({ limit: byScope }));

    expect(await jobs()).toMatchObject([{ priority: 7, limitKey: 'acme', state: 'succeeded' }]);
  });

  test('a job whose limit key needs a scope is refused without one', async () => {
    await expect(app.jobs.submit(changed.create())).rejects.toThrow(InvalidSubmissionError);
    await expect(app.jobs.recurring.upsert('r', { cron, job: changed.create() })).rejects.toThrow(/limit\.key/);
  });
});

test.each([z.null(), z.void(), z.unknown()])('a job without data needs no payload: schema %#', schema => {
  const definition = defineJob({ name: 'sweep', schema: schema as z.ZodUnknown });

  expect(definition.create().payload).toBe('null');
  expect(() => definition.parse(declaredSchedule(definition, undefined, { cron }, 0).template.payload)).not.toThrow();
});

test('a required payload stays required', () => {
  const definition = defineJob({ name: 'fee', schema: z.object({ cents: z.number() }) });

  // @ts-expect-error -- the payload is required
  expect(() => definition.create()).toThrow(InvalidSubmissionError);
  expect(() => declaredSchedule(definition, undefined, { cron }, 0)).toThrow(InvalidSubmissionError);
  expect(() => defineJob()({ name: 'lost' }).create(undefined)).toThrow(InvalidSubmissionError);
});
