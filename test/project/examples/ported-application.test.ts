// The manual's answers for an application that comes from Bull or BullMQ.
import { afterEach, expect, test } from '@jest/globals';
import { DefaultLogger, RequestContext, type LoggerOptions } from '@mikro-orm/core';
import { defineJob, jobEntities, Jobs, type RegisteredHandler } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { orderIds } from '../../adapter/staging/host.ts';
import { anOrder, orderSchema } from '../../adapter/staging/order.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { createOrm, dropOrm, forEachDriver, type OrmOptions, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

type Em = TestOrm['em'];

const sendReceipt = defineJob<{ orderId: string }>()({ name: 'receipt.send', keep: 'nothing' });
const rolledBack = new Error('rolled back');

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<Em>;
  afterEach(() => dropOrm(orm));

  async function open(options: OrmOptions = {}): Promise<void> {
    orm = await createOrm(driver, [...jobEntities, orderSchema], options);
    jobs = new Jobs({ orm, logger: { info: () => {}, warn: () => {}, error: () => {} } });
  }

  test.each([
    ['a fork', false],
    ['the injected EntityManager', true],
  ])('a shared producer joins the transaction of %s, and works without one', async (_, isInjected) => {
    await open();
    const { requestReceipt, schedulesOf } = await runSample<{
      requestReceipt: (em: Em, orderId: string) => Promise<void>;
      schedulesOf: (em: Em) => Pick<Jobs['recurring'], 'upsert'>;
    }>(sampleWith('docs/transactions.md', 'isInTransaction'), { jobs, sendReceipt }, '{ requestReceipt, schedulesOf }');
    const produce = async (caller: Em, orderId: string) => {
      const em = isInjected ? orm.em : caller;
      await requestReceipt(em, orderId);
      await schedulesOf(em).upsert(orderId, { cron: '@yearly', job: sendReceipt.create({ orderId }) });
    };

    await RequestContext.create(orm.em, async () => {
      const em = isInjected ? orm.em : orm.em.fork();
      await em.transactional(inner => produce(inner, 'committed'));
      const failing = em.transactional(inner => produce(inner, 'lost').then(() => Promise.reject(rolledBack)));
      await expect(failing).rejects.toBe(rolledBack);
      em.persist(anOrder('unflushed'));
      await produce(em, 'outside');
    });

    const staged = await testJobs(jobs).staged(orm.em.fork(), sendReceipt);
    expect(staged.map(({ payload }) => payload.orderId).sort()).toEqual(['committed', 'outside']);
    const schedules = await orm.em.fork().execute('select id from durable_recurring_job order by id');
    expect(schedules).toEqual([{ id: 'committed' }, { id: 'outside' }]);
    expect(await orderIds({ orm })).toEqual([]);
  });

  test('`job.once()` blocks a duplicate for a day, although the first job is deleted', async () => {
    await open();
    const kit = testJobs(jobs);
    let sent = 0;
    const scope = { jobs, sendReceipt, mailer: { send: async () => void sent++ } };
    const sentAfter = async (wait: '1s' | '23h' | '2h') => {
      kit.clock.advance(wait);
      const code = sampleWith('docs/deduplication.md', "ttl: '1d'");
      const handler = await runSample<RegisteredHandler<Em>>(code, scope, 'handler');
      await runSample(code, scope);
      expect(await kit.drain({ handlers: [handler] })).toEqual({ succeeded: 1, failed: 0 });

      return sent;
    };

    expect([await sentAfter('1s'), await sentAfter('23h'), await sentAfter('2h')]).toEqual([1, 1, 2]);
    expect(await kit.staged(orm.em.fork())).toEqual([]);
  });

  test('a handler removes the schedule whose id is in its payload', async () => {
    await open();
    const kit = testJobs(jobs);
    const check = defineJob<{ scheduleId: string }>()({ name: 'check' });
    const handler = jobs.handler(check, async job => void (await jobs.recurring.remove(job.payload.scheduleId)));
    await jobs.recurring.upsert('check-1', { every: '15s', job: check.create({ scheduleId: 'check-1' }) });
    await jobs.recurring.runNow('check-1');

    expect(await kit.drain({ handlers: [handler] })).toEqual({ succeeded: 1, failed: 0 });
    expect(await jobs.recurring.get('check-1')).toBeNull();
  });

  test.each([true, false])("the manual's logger logs no polls with `debug: %s`", async debug => {
    const lines: string[] = [];
    let calls = 0;
    const QueryLogger = await runSample<typeof DefaultLogger>(
      sampleWith('docs/supported-versions.md', 'logQuery'),
      { DefaultLogger, console: { log: (line: string) => lines.push(line) } },
      'QueryLogger',
    );
    const loggerFactory = (options: LoggerOptions) => new QueryLogger({ ...options, writer: () => {} });
    await open({ debug, loggerFactory, onQuery: sql => (calls++, sql) });
    const executor = jobs.executor({ handlers: [jobs.handler(sendReceipt, () => {})], pollInterval: 10 });
    await executor.start();

    // The executor logs its checks at the start, and its first pruning.
    await until(() => {
      if (lines.splice(0).length > 0) calls = 0;
      return calls > 40;
    });
    await orm.em.fork().execute('select 42');
    await executor.stop();

    expect(lines.includes('select 42')).toBe(debug);
  });
});
