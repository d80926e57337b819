import { expect, test } from '@jest/globals';
import { ModulesContainer } from '@nestjs/core';
import { checkedAtStart } from '../../src/core/messages/transport.ts';
import { Jobs } from '../../src/index.ts';
import { ConsumeMessage, HandleJob, JobsHealth } from '../../src/nestjs/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { charge, decorate, openShop } from './shop.ts';

const shop = openShop();

class Billing {
  charge(): void {}
}
decorate(Billing, 'charge', HandleJob(charge));

class Tracking {
  async scanned(): Promise<void> {}
}
decorate(Tracking, 'scanned', ConsumeMessage({ queue: 'tracking' }));

/** A broker whose `consume()` waits for `before`, and fails if that does. */
function brokerWith(before: () => Promise<void>) {
  return { async publish() {}, consume: () => before().then(() => ({ async stop() {} })) };
}

/** Rejects once with each of these messages, and then resolves. */
function failingWith(...messages: string[]) {
  return async () => {
    if (messages.length > 0) throw new Error(messages.shift());
  };
}

async function reportedBy(jobs: Jobs) {
  const { problems } = await jobs.admin.overview();
  return problems.flatMap(each => (each.code === 'messaging_unhealthy' ? each.problem : []));
}

function isOk(jobs: Jobs) {
  return async () => (await jobs.health()).status === 'ok';
}

test('a consumer that has never started degrades the health until it runs, and each new reason is logged', async () => {
  const logger = new Log();
  const broker = brokerWith(failingWith('connection refused', 'no such queue'));
  const jobs = (await shop.start([Tracking], { broker, logger })).get(Jobs);

  expect(await jobs.health()).toMatchObject({ status: 'degraded', problems: ['messaging_unhealthy'] });
  expect(await reportedBy(jobs)).toEqual([
    { code: 'consumer_disconnected', message: expect.stringMatching(/Tracking\.scanned.* has not started/) },
  ]);

  await logger.until('start_recovered');
  await eventually(isOk(jobs));
  const reasons = logger.of('start_failed').map(({ error }) => (error as Error).message);
  expect(reasons).toEqual(['connection refused', 'no such queue']);
});

test('a consumer whose start hangs degrades the health until it runs, without an error in the log', async () => {
  const [logger, connected] = [new Log(), latch()];
  const jobs = (await shop.start([Tracking], { broker: brokerWith(() => connected.opened), logger })).get(Jobs);

  const reported = await reportedBy(jobs);
  connected.open();

  expect(reported).toMatchObject([{ code: 'consumer_disconnected' }]);
  await eventually(isOk(jobs));
  expect([...logger.of('start_failed'), ...logger.of('start_recovered')]).toEqual([]);
});

test('a relay that has never started degrades the health until the application closes', async () => {
  const broker = { async publish() {}, ...checkedAtStart(failingWith('not yet')) };
  const app = await shop.start([], { broker });
  const jobs = app.get(Jobs);

  expect(await reportedBy(jobs)).toMatchObject([{ code: 'relay_failing' }]);
  await app.close();
  expect(await reportedBy(jobs)).toEqual([]);
});

test('an executor that cannot register degrades the health until it runs', async () => {
  const execute = (sql: string) => shop.orm.em.fork().execute(sql);
  await execute(`create trigger refuse before insert on durable_executor
    begin select raise(abort, 'read-only'); end`);
  const logger = new Log();
  const app = await shop.start([Billing], { logger });
  const jobs = app.get(Jobs);

  expect(await jobs.health()).toMatchObject({
    status: 'degraded',
    problems: ['executor_unhealthy'],
    checks: { executors: { status: 'degraded' }, messages: { status: 'ok' } },
  });
  expect(await app.get(JobsHealth).check('jobs')).toEqual({
    jobs: { status: 'up', problem: 'executors that have not started: 1' },
  });

  await execute('drop trigger refuse');
  await logger.until('start_recovered');
  await eventually(isOk(jobs));
});

test('a reason is logged once even if each try wraps it in another message', async () => {
  const logger = new Log();
  let tries = 0;
  const broker = brokerWith(async () => {
    if (++tries < 3) throw new Error(`statement ${tries} failed`, { cause: new Error('read-only') });
  });
  await shop.start([Tracking], { broker, logger });

  await logger.until('start_recovered');

  expect(logger.of('start_failed')).toHaveLength(1);
});

test('`listen()` resolves if a later bootstrap hook waits for a job', async () => {
  const onApplicationBootstrap = async () => {
    const jobs = module.get(Jobs);
    await jobs.submit(charge.create({ orderId: '1' }));
    await eventually(async () => (await jobs.admin.counts()).byState.succeeded === 1);
  };
  class Seeder {}
  const seeder = { module: Seeder, providers: [{ provide: 'seed', useValue: { onApplicationBootstrap } }] };
  const module = await shop.compile({ imports: [seeder], providers: [Billing] }, { start: true });
  // Stands in for anything that waits between the module's hook and the port, such as a Fastify plugin.
  const last = [...module.get(ModulesContainer).values()].find(({ metatype }) => metatype === Seeder)!;
  Object.assign(last, { distance: -2, hooksPriority: -2 });
  const app = module.createNestApplication({ logger: false });

  await app.listen(0, '127.0.0.1');

  expect((await module.get(Jobs).admin.counts()).byState).toMatchObject({ succeeded: 1 });
  await app.close();
});
