// Runs the procedure and the samples of docs/backups.md.
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import {
  defineJob,
  jobEntities,
  MessageContractError,
  PermanentError,
  Jobs,
  type Message,
  type OutboxOptions,
  type RunningJob,
  type Transport,
} from '../../src/index.ts';
import { ConsumeMessage, HandleJob, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { RabbitmqServer } from '../brokers/support/rabbitmq-server.ts';
import { codeIn, textOf } from '../docs/support/pages.ts';
import { haveReplaysFinished, runCommand, sqlIn, stepsOf } from '../docs/support/procedures.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { describeWithKafka } from '../kafka/support/describe-with-kafka.ts';
import { decorate, Shop } from '../nestjs/shop.ts';
import { eventually } from '../processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';
import { withoutReplayNotice } from '../support/replay-notice.ts';
import { until } from '../support/until.ts';
import { dumpedDatabase, replicatedDatabase, type Defer } from './restore/backups.ts';
import { page, resend, startKafka, startNats, startRabbitmq, type Broker } from './restore/brokers.ts';
import {
  chargeCard,
  createApp,
  openApp,
  paymentsInOrder,
  paymentsOf,
  startShop,
  untilSent,
  type App,
} from './restore/services.ts';

const hourMs = 3_600_000;
const cleanUps: Array<() => unknown> = [];
const defer: Defer = cleanUp => cleanUps.push(cleanUp);
let broker: Broker;

afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

describeWith('nats-server', NatsServer.find() !== null)('with NATS', () => {
  testRestores(startNats);

  test('the procedure also recovers what a promoted standby lacks', () => recoversAll(replicatedDatabase));

  test('a rewind beyond the pruned receipts repeats effects', async () => {
    const { shop, billing } = await restoredAfterLoss();
    await billing.jobs.unitOfWork.prune({ olderThan: '1ms' });

    await shop.rewind();
    await shop.startBilling(billing);

    await until(async () => (await paymentsOf(billing)).length === 6);
    expect(await paymentsOf(billing)).toEqual(['a', 'a', 'b', 'b', 'c', 'd']);
  });

  test('the stream silently drops a known id with other content', async () => {
    const { shop, billing } = await resentWithOtherContent();

    await shop.place(['e']);
    await shop.untilDone(billing, ['e']);

    expect(shop.announced()).toEqual(['a', 'b', 'c', 'd', 'e']);
    expect((await shop.jobs.inbox.list()).messages).toEqual([]);
  });
});

describeWithKafka('with Kafka', () => {
  testRestores(startKafka);
  testRejectionOfOtherContent();
});

describeWith('rabbitmq-server', RabbitmqServer.find() !== null)('with RabbitMQ', () => {
  testRestores(startRabbitmq);
  testRejectionOfOtherContent();

  test.each([
    ['plain', startPlain],
    ['NestJS', startNest],
  ])('a %s copy of production runs, sends and consumes nothing without the variable', async (_, start) => {
    const { shop, copy } = await copyWithWork();
    const before = await rowsOf(copy);

    await (
      await start(copy, shop, {})
    )();
    expect(await rowsOf(copy)).toEqual(before);
    expect(shop.announced()).toEqual([]);

    // With the variable, the same code does all the work that the copy holds.
    defer(await start(copy, shop, { RUN_WORKERS: 'true' }));
    await shop.untilDone(copy, ['queued', 'replayed']);
    expect(shop.announced()).toEqual(['queued', 'replayed', 'unsent']);
    await until(async () => (await copy.jobs.admin.counts()).byState.succeeded === 4);
  });
});

forEachDriver(driver => {
  test("RabbitMQ's sample resends the sent messages in order, except those of another name, or with a deadline", async () => {
    const orm = await createOrm(driver, [...jobEntities]);
    defer(() => dropOrm(orm));
    const log = new Log();
    const app = { orm, log, jobs: new Jobs({ orm, logger: log }) };
    const sent: string[] = [];
    const transport: Transport = { publish: async all => void sent.push(...all.map(({ id }) => id)) };
    const relay = app.jobs.relay({ transport, pollInterval: '50ms' });
    await relay.start();
    defer(() => relay.stop());
    const send = async (id: string, name = 'order.placed', options: OutboxOptions = {}) => {
      await app.jobs.outbox.addAndFlush(
        orm.em.fork(),
        { id, name, version: '1', content: '' },
        { key: 'k', ...options },
      );
      await untilSent(app);
    };
    await send('old');
    const since = new Date((await app.jobs.outbox.get('old'))!.finishedAt!.getTime() + 1);
    await until(() => new Date() > since);
    await send('first');
    await send('other', 'order.paid');
    await send('urgent', 'order.placed', { sendBefore: new Date(Date.now() + hourMs) });
    await send('second');
    sent.length = 0;

    expect(await app.jobs.outbox.resend({ ids: ['first'] }, { limit: 1 })).toMatchObject({ affected: 0 });
    await resend(orm, 'order.placed', since);
    await untilSent(app);

    expect(sent).toEqual(['first', 'second']);
  });
});

test('jobs, cron jobs and messages that were unfinished at the backup are repeated or recovered', async () => {
  const task = defineJob<{ label: string }>()({ name: 'task' });
  const database = await dumpedDatabase(defer);
  const original = await createApp(defer, database.url);
  const [runs, sent, mayEnd] = [[] as Array<[label: string, id: string]>, [] as string[], latch()];
  const idsOf = (label: string) => runs.filter(run => run[0] === label).map(run => run[1]);
  const start = async ({ jobs }: App) => {
    const handler = jobs.handler(task, async ({ id, payload }) => {
      runs.push([payload.label, id]);
      await mayEnd.opened;
    });
    const executor = jobs.executor({ handlers: [handler] });
    await executor.start();
    defer(() => executor.stop());
    return executor;
  };
  /** Does the work that is due a day later, for the `times`-th time. */
  const catchUp = async (url: string, times: number) => {
    const app = await openApp(defer, url, 24 * hourMs);
    const relay = app.jobs.relay({ transport: { publish: async all => void sent.push(...all.map(({ id }) => id)) } });
    await relay.start();
    defer(() => relay.stop());
    await start(app);
    await until(() => [idsOf('queued'), idsOf('cron'), sent].every(({ length }) => length === times));
    return app;
  };

  const executor = await start(original);
  await original.jobs.submit(task.create({ label: 'running' }, { id: 'running' }));
  await original.jobs.submit(
    task.create({ label: 'queued' }, { id: 'queued', notBefore: new Date(Date.now() + hourMs) }),
  );
  await original.jobs.recurring.upsert('daily', { every: '1d', job: task.create({ label: 'cron' }) });
  await original.jobs.outbox.addAndFlush(original.orm.em.fork(), { id: 'm', name: 'n', version: '1', content: '' });
  await until(() => idsOf('running').length === 1);
  const restore = await database.backUp();
  mayEnd.open();
  await executor.stop();
  await catchUp(database.url, 1);

  const { jobs } = await catchUp(await restore(), 2);

  await until(async () => (await jobs.deadLetters.list({ states: ['interrupted'] })).jobs[0]?.id === 'running');
  expect([idsOf('running'), idsOf('queued'), sent]).toEqual([['running'], ['queued', 'queued'], ['m', 'm']]);
  expect(new Set(idsOf('cron')).size).toBe(2);
});

function testRestores(start: () => Promise<Broker>): void {
  beforeAll(async () => {
    broker = await start();
  });
  afterAll(() => broker.stop());

  test('without a rewind, acknowledged messages are lost, and the health check passes', async () => {
    const { shop, billing } = await restoredAfterLoss();

    const running = await shop.startBilling(billing);
    await shop.place(['e']);
    await shop.untilDone(billing, ['e']);

    expect(await billing.jobs.health()).toMatchObject({ status: 'ok' });
    await running.stop();
    expect(await paymentsOf(billing)).toEqual(['a', 'b', 'e']);
  });

  test('after a rewind, each order is paid, charged and announced once', () => recoversAll(dumpedDatabase));

  test('with generated ids, the repeated orders are charged and announced twice', async () => {
    const { shop, billing } = await restoredAfterLoss(dumpedDatabase, 'generated');

    await shop.rewind();
    await shop.startBilling(billing);
    await shop.untilDone(billing, ['c', 'd']);

    expect(await paymentsOf(billing)).toEqual(['a', 'b', 'c', 'd']);
    expect(shop.charged()).toEqual(['a', 'b', 'c', 'c', 'd', 'd']);
    expect(shop.announced()).toEqual(['a', 'b', 'c', 'c', 'd', 'd']);
  });

  test('a dead letter of the backup needs its replay again, and a later one gets a new try', async () => {
    const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
    const original = await createApp(defer, database.url);
    const replayAll = ({ jobs }: App) => jobs.inbox.replayAll({ consumers: [shop.consumer] }, { limit: 'all' });
    const broken = new Set(['early', 'late']);
    const running = await shop.startBilling(original, orderId => {
      if (broken.has(orderId)) throw new PermanentError('a bad deployment');
    });
    await shop.place(['early']);
    await eventually(() => original.jobs.inbox.get(shop.idOf('early'), shop.consumer));
    const restore = await database.backUp();
    broken.delete('early');
    await replayAll(original);
    await shop.place(['late']);
    await eventually(() => original.jobs.inbox.get(shop.idOf('late'), shop.consumer));
    await shop.untilDone(original, ['early']);
    await running.stop();

    const billing = await openApp(defer, await restore());
    await shop.rewind();
    await shop.startBilling(billing);
    await shop.untilDone(billing, ['late']);
    await billing.log.until('message_rejected');
    expect(await paymentsOf(billing)).toEqual(['late']);

    await replayAll(billing);
    await shop.untilDone(billing, ['early']);
    expect(await paymentsOf(billing)).toEqual(['early', 'late']);
    expect(shop.announced()).toEqual(['early', 'late']);
  });

  test('replays that are repeated before the rewind leave each key in order', async () => {
    const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
    const original = await createApp(defer, database.url);
    withoutReplayNotice(original.jobs);
    const run = (app: App, command: string, ids: readonly string[]) =>
      runCommand({ ...app, driver: 'postgresql' }, command.replace('billing ID…', [shop.consumer, ...ids].join(' ')));
    const broken = new Set(['a/1', 'b/1', 'a/2', 'mistake']);
    const running = await shop.startBilling(original, orderId => {
      if (broken.has(orderId)) throw new PermanentError('a bad deployment');
    });
    await shop.place([...broken]);
    await until(() => original.log.of('message_rejected').length === broken.size);
    const restore = await database.backUp();
    broken.clear();
    await run(original, 'messages discard --consumer billing ID…', [shop.idOf('mistake')]);
    await run(original, 'messages replay --consumer billing ID…', ['a/1', 'b/1', 'a/2'].map(shop.idOf));
    await shop.untilDone(original, ['a/2', 'b/1']);
    await shop.place(['a/3', 'b/2']);
    await shop.untilDone(original, ['a/3', 'b/2']);
    await running.stop();
    await shop.place(['a/4', 'b/3']);

    const [query] = sqlIn(stepsOf(page, 'Restore a backup').join());
    const saved = await original.orm.em.fork().execute<Array<{ action: string; target: string }>>(query!);
    const idsOf = (wanted: string) => saved.flatMap(({ action, target }) => (action === wanted ? target : []));
    const billing = await openApp(defer, await restore());
    const [discard, replay] = codeIn(stepsOf(page, 'Repeat replays and discards').join()).filter(code =>
      code.startsWith('messages '),
    );
    await shop.skipWaiting();
    await run(billing, discard!, idsOf('discard_message'));
    await run(billing, replay!, idsOf('replay_message'));
    const replaying = await shop.startBilling(billing);
    await until(() => haveReplaysFinished(billing, shop.consumer));
    await replaying.stop();
    await shop.rewind();
    await shop.startBilling(billing);
    await shop.untilDone(billing, ['a/3', 'a/4', 'b/2', 'b/3']);

    const all = ['a/1', 'a/2', 'a/3', 'a/4', 'b/1', 'b/2', 'b/3'];
    const byKey = (await paymentsInOrder(billing)).toSorted((one, other) => one[0]!.localeCompare(other[0]!));
    expect([byKey, shop.charged(), shop.announced()]).toEqual([all, all, all]);
  });

  // On Kafka, the offsets then stay at the failing record, and their metadata skips the finished ones behind it.
  test('a rewind recovers the messages that finished behind one that is still failing', async () => {
    const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
    const original = await createApp(defer, database.url);
    const running = await shop.startBilling(original, orderId => {
      if (orderId === 'failing') throw new Error('not yet');
    });
    await shop.place(['failing']);
    await original.log.until('message_not_handled');
    const restore = await database.backUp();
    await shop.place(['a', 'b', 'c', 'd']);
    await shop.untilDone(original, ['a', 'b', 'c', 'd']);
    await running.stop();

    const billing = await openApp(defer, await restore());
    await shop.rewind();
    await shop.startBilling(billing);

    const all = ['a', 'b', 'c', 'd', 'failing'];
    await shop.untilDone(billing, all);
    expect([await paymentsOf(billing), shop.announced()]).toEqual([all, all]);
  });
}

function testRejectionOfOtherContent(): void {
  test('the receiver stores a known id with other content as unreadable', async () => {
    const { shop } = await resentWithOtherContent();

    const stored = await eventually(async () => (await shop.jobs.inbox.list()).messages[0]);

    expect(stored).toMatchObject({ name: 'unreadable' });
    expect(shop.announced()).toEqual(['a', 'b', 'c', 'd']);
  });
}

/** Billing has handled the orders a to d, and is restored to a backup that has only a and b. Nothing of it runs. */
async function restoredAfterLoss(open = dumpedDatabase, ids: 'derived' | 'generated' = 'derived') {
  const [shop, database] = [await startShop(defer, broker, ids), await open(defer)];
  const original = await createApp(defer, database.url);
  const running = await shop.startBilling(original);
  await shop.place(['a', 'b']);
  await shop.untilDone(original, ['a', 'b']);
  const restore = await database.backUp();
  await shop.place(['c', 'd']);
  await shop.untilDone(original, ['c', 'd']);
  await running.stop();

  return { shop, original, billing: await openApp(defer, await restore()) };
}

async function recoversAll(open: typeof dumpedDatabase): Promise<void> {
  const { shop, billing } = await restoredAfterLoss(open);
  expect(await paymentsOf(billing)).toEqual(['a', 'b']);
  await shop.place(['e']);

  await shop.rewind();
  await shop.startBilling(billing);
  await shop.untilDone(billing, ['c', 'd', 'e']);
  // The announcement of this order follows the repeated ones.
  await shop.place(['f']);
  await shop.untilDone(billing, ['f']);

  const all = ['a', 'b', 'c', 'd', 'e', 'f'];
  expect([await paymentsOf(billing), shop.charged(), shop.announced()]).toEqual([all, all, all]);
  expect(await billing.jobs.health()).toMatchObject({ status: 'ok' });
  expect((await shop.jobs.inbox.list()).messages).toEqual([]);
}

/** Only the restored outbox accepts the message, because it has lost the first one with this id. */
async function resentWithOtherContent() {
  const { shop, original, billing } = await restoredAfterLoss();
  const message = { id: `${shop.idOf('c')}:booked`, name: shop.bookedName, version: '1', content: '{"orderId":"x"}' };
  const addTo = ({ jobs, orm }: App) => jobs.outbox.addAndFlush(orm.em.fork(), message);

  await expect(addTo(original)).rejects.toThrow(MessageContractError);
  await addTo(billing);
  await shop.startBilling(billing);
  await untilSent(billing);

  return { shop, billing };
}

type RunningShop = Awaited<ReturnType<typeof startShop>>;

/** The copy has a due job, a due schedule, a pending replay and an unsent message, and another message waits in the queue. */
async function copyWithWork() {
  const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
  const { jobs, orm, log } = await createApp(defer, database.url);
  const running = await shop.startBilling({ jobs, orm, log }, () => {
    throw new PermanentError('a bad deployment');
  });
  await shop.place(['replayed']);
  await log.until('message_rejected');
  await running.stop();

  await jobs.inbox.replayAll({ consumers: [shop.consumer] }, { limit: 'all' });
  await jobs.submit(chargeCard.create({ orderId: 'due' }));
  const unsent = { id: shop.idOf('unsent'), name: shop.bookedName, version: '1', content: '{"orderId":"unsent"}' };
  await jobs.outbox.addAndFlush(orm.em.fork(), unsent);
  const yesterday = await openApp(defer, database.url, -24 * hourMs);
  await yesterday.jobs.recurring.upsert('daily', { every: '1d', job: chargeCard.create({ orderId: 'cron' }) });
  await shop.place(['queued']);

  return { shop, copy: await openApp(defer, await (await database.backUp())()) };
}

function rowsOf({ orm }: App): Promise<unknown[]> {
  return Promise.all(jobEntities.map(({ meta }) => orm.em.fork().execute(`select * from ${meta.tableName}`)));
}

/** Resolves with a function that stops what the sample has started. */
async function startPlain({ jobs, log }: App, shop: RunningShop, env: object): Promise<() => Promise<unknown>> {
  const parts: Array<{ stop(): Promise<unknown> }> = [];
  const kept = <T extends (typeof parts)[number]>(part: T) => (parts.push(part), part);
  const client = broker.client(log);

  await runSample(sampleWith(page, 'RUN_WORKERS'), {
    process: { env },
    rabbitmq: () => ({
      ...client,
      consume: (_: Jobs, __: object, handle: unknown) => client.consume(jobs, shop.source, handle).then(kept),
    }),
    jobs: {
      handler: jobs.handler.bind(jobs),
      executor: (options: never) => kept(jobs.executor(options)),
      relay: (options: never) => kept(jobs.relay(options)),
    },
    chargeCard,
    handleCharge: () => {},
    book: shop.book,
  });

  return () => Promise.all(parts.map(part => part.stop()));
}

async function startNest({ orm, log }: App, shop: RunningShop, env: object): Promise<() => Promise<unknown>> {
  class Billing {
    charge(_: RunningJob<unknown, EntityManager>) {}
    book(unit: never, message: Message) {
      return shop.book(unit, message);
    }
  }
  decorate(Billing, 'charge', HandleJob(chargeCard));
  decorate(Billing, 'book', ConsumeMessage({ queue: shop.consumer, keepDeadLetters: true }));

  const options = await runSample<JobsModuleOptions>(
    /^const start = .*/m.exec(sampleWith(page, 'RUN_WORKERS'))![0],
    { process: { env }, broker: broker.client(log), JobsModule: { forRoot: (given: object) => given } },
    codeIn(/`JobsModule.*?`/.exec(textOf(page))![0])[0],
  );
  const nest = Object.assign(new Shop(), { orm });
  await nest.start([Billing], options);

  return () => nest.close();
}
