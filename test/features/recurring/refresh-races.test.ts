import { expect, test } from '@jest/globals';
import { registerHandler } from '../../../src/core/attempts/handler.ts';
import type { AnyDefinition } from '../../../src/core/job/definition.ts';
import { HandlerList } from '../../../src/executor/attempts/handler-list.ts';
import { ScheduleRefresh } from '../../../src/executor/maintenance/schedule-refresh.ts';
import { defineJob } from '../../../src/index.ts';
import { useSeveral } from '../../faults/processes/support/several.ts';
import { forEachDriver } from '../../support/orm.ts';

const cron = '0 9 * * *';
const report = (options: object = {}) => defineJob<number>()({ name: 'report', ...options });

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const schedules = () => hosts[0]!.jobs.recurring;
  const execute = (sql: string) => hosts[0]!.orm.em.fork().execute(sql);
  const templateOf = async (id: string) => (await hosts[0]!.recurring.getRecurring({ scope: '', id }))?.template;

  /** @param executorId with it, the refresh defers to a newer executor */
  function refreshBy(definition: AnyDefinition, executorId?: string): ScheduleRefresh {
    const { recurring, log, jobs } = hosts[0]!;
    const handlers = new HandlerList([registerHandler(definition, () => {})]);
    const others = executorId === undefined ? {} : { store: jobs.store, lease: { executorId } };

    return new ScheduleRefresh({ recurring, handlers, clock, logger: log, ...others });
  }

  test('an executor leaves the schedules to a newer one with the same definition', async () => {
    await schedules().upsert('r', { cron, job: report({ queue: 'new' }).create(1) });
    for (const id of ['old', 'new']) {
      clock.advance(1);
      const metadata = { definitions: [{ name: 'report', version: '1' }] };
      await hosts[0]!.jobs.store.register({ id, name: id, host: 'h', leaseUntil: null, metadata });
    }

    await refreshBy(report({ queue: 'old' }), 'old').run();

    expect(await templateOf('r')).toMatchObject({ queue: 'new' });
  });

  test('a newer executor of some queues leaves the schedules of the others to an older one', async () => {
    const old = refreshBy(report({ priority: 5 }), 'old');
    await old.run();
    await schedules().upsert('bulk', { cron, job: report().create(1, { queue: 'bulk' }) });
    await schedules().upsert('default', { cron, job: report().create(1) });
    const metadata = { definitions: [{ name: 'report', version: '1' }], queues: ['default'] };
    await hosts[0]!.jobs.store.register({ id: 'new', name: 'new', host: 'h', leaseUntil: null, metadata });

    await old.run();

    expect([await templateOf('bulk'), await templateOf('default')]).toMatchObject([{ priority: 5 }, { priority: 0 }]);
  });

  test('a starting executor moves a schedule that a newer executor of its old queue could not', async () => {
    await schedules().upsert('r', { cron, job: report().create(1) });
    const metadata = { definitions: [{ name: 'report', version: '1' }], queues: ['default'] };
    await hosts[0]!.jobs.store.register({ id: 'new', name: 'new', host: 'h', leaseUntil: null, metadata });

    await refreshBy(report({ queue: 'mail' }), 'both').run();

    expect(await templateOf('r')).toMatchObject({ queue: 'mail' });
  });

  test("a running executor doesn't take a schedule out of the queue that a later upsert gave it", async () => {
    const old = refreshBy(report());
    await old.run();
    await schedules().upsert('r', { cron, job: report({ queue: 'mail' }).create(1) });

    await old.run();

    expect(await templateOf('r')).toMatchObject({ queue: 'mail' });
  });

  test("a newer executor of another service's queue doesn't keep an executor from refreshing", async () => {
    await schedules().upsert('r', { cron, job: report({ queue: 'eu' }).create(1) });
    const metadata = { definitions: [{ name: 'report', version: '1' }], queues: ['us'] };
    await hosts[0]!.jobs.store.register({ id: 'us', name: 'us', host: 'h', leaseUntil: null, metadata });

    await refreshBy(report({ queue: 'eu', priority: 5 }), 'eu').run();

    expect(await templateOf('r')).toMatchObject({ priority: 5 });
  });

  test('a refresh reads every page, and writes only the schedules that differ', async () => {
    const ids = Array.from({ length: 203 }, (_, index) => `r${index}`);
    await schedules().replaceAll(Object.fromEntries(ids.map((id, n) => [id, { cron, job: report().create(n) }])));
    const upsertedAt = clock.now();
    clock.advance(1);

    await refreshBy(report({ subject: (n: number) => (n === 0 ? null : `n${n}`) })).run();

    expect(await execute(`select id from durable_recurring_job where updated_at = ${upsertedAt}`)).toEqual([
      { id: 'r0' },
    ]);
  });

  test('a revision sees an upsert and a removal that came after its read', async () => {
    const { recurring } = hosts[0]!;
    await schedules().replaceAll({ a: { cron, job: report().create(1) }, b: { cron, job: report().create(1) } });
    const read = await recurring.changedRecurring({ names: ['report'], since: 0 }, null, 10);
    await schedules().replaceAll({ a: { cron, job: report().create(2, { queue: 'own' }) } });

    await recurring.reviseRecurring(read, refreshBy(report({ queue: 'new', subject: String })).templateOf);

    expect(await templateOf('a')).toMatchObject({ payload: '2', queue: 'own', subject: '2' });
    expect(await templateOf('b')).toBeUndefined();
  });

  test('a schedule of release 1.6 keeps its options, and gains the missing limit keys', async () => {
    await schedules().upsert('r', { cron, job: report().create(1) });
    await execute('update durable_recurring_job set metadata = null');
    const limit = { concurrency: 1 };
    const onFailure = defineJob<number>()({ name: 'alarm', limit });

    await refreshBy(report({ queue: 'new', keep: 'job', subject: String, limit, onFailure })).run();

    const template = await templateOf('r');
    expect(template).toMatchObject({ queue: 'default', limitKey: 'report', failureLimitKey: 'alarm', metadata: null });
    expect([template!.keep, template!.subject]).toEqual([undefined, undefined]);

    await refreshBy(report({ queue: 'new', limit: { ...limit, key: () => 'corrected' } })).run();
    expect(await templateOf('r')).toMatchObject({ queue: 'default', limitKey: 'corrected' });
  });

  test('a schedule of release 1.6 keeps its limit key, and gains none with a missing value', async () => {
    const limited = (key: () => string) => report({ limit: { concurrency: 1, key } });
    await schedules().replaceAll({
      a: { cron, job: limited(() => 'tenant:x').create(1) },
      b: { cron, job: report().create(1) },
    });
    await execute('update durable_recurring_job set metadata = null');

    await refreshBy(limited(() => 'tenant:undefined')).run();

    const [a, b] = [(await templateOf('a'))!, (await templateOf('b'))!];
    expect([a.limitKey, a.isRefused, b.limitKey, b.isRefused]).toEqual(['tenant:x', undefined, undefined, true]);
  });

  if (driver !== 'sqlite') {
    test('a refresh skips a schedule that a transaction has locked, and returns to it', async () => {
      await schedules().upsert('r', { cron, job: report().create(1) });
      clock.advance(600_000);
      const refresh = refreshBy(report({ queue: 'new' }));
      const em = hosts[0]!.orm.em.fork();
      await em.begin();
      await hosts[0]!.jobs.in(em).recurring.remove('r');

      await refresh.run().finally(() => em.rollback());
      await refresh.run();

      expect(await templateOf('r')).toMatchObject({ queue: 'new' });
    });
  }
});
