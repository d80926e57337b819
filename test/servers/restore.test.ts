// Runs the procedure and the samples of docs/backups.md.
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { defineJob, MessageContractError, PermanentError } from '../../src/index.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { RabbitmqServer } from '../brokers/support/rabbitmq-server.ts';
import { runCommand, stepsOf } from '../project/docs/support/procedures.ts';
import { latch } from '../executor/support/latch.ts';
import { describeWithKafka } from '../kafka/support/describe-with-kafka.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { until } from '../support/until.ts';
import { dumpedDatabase, replicatedDatabase, type Defer } from './restore/backups.ts';
import { page, startKafka, startNats, startNatsWorkQueue, startRabbitmq, type Broker } from './restore/brokers.ts';
import { createApp, openApp, paymentsOf, startShop, untilSent, type App } from './restore/services.ts';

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
    await billing.jobs.unitOfWork.prune({ olderThan: '1ms', consumers: [shop.consumer] });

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

describeWith('nats-server', NatsServer.find() !== null)('with a `workqueue` stream of NATS', () => {
  useBroker(startNatsWorkQueue);

  test('after a resend, each order is paid, charged and announced once', () => recoversAll(dumpedDatabase));
});

describeWithKafka('with Kafka', () => {
  testRestores(startKafka);
  testRejectionOfOtherContent();
});

describeWith('rabbitmq-server', RabbitmqServer.find() !== null)('with RabbitMQ', () => {
  testRestores(startRabbitmq);
  testRejectionOfOtherContent();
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

function useBroker(start: () => Promise<Broker>): void {
  beforeAll(async () => {
    broker = await start();
  });
  afterAll(() => broker.stop());
}

function testRestores(start: () => Promise<Broker>): void {
  useBroker(start);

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

  test("each received message ends as the page's table says, whatever happened to it after the backup", async () => {
    const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
    const original = await createApp(defer, database.url);
    const messages = (app: App, action: 'replay' | 'discard', ...orderIds: string[]) =>
      runCommand(
        { ...app, driver: 'postgresql' },
        [
          `messages ${action === 'replay' ? 'replay --out-of-order' : action} --consumer ${shop.consumer}`,
          ...orderIds.map(shop.idOf),
        ].join(' '),
      );
    const deadLettersOf = async ({ jobs }: App) => (await jobs.inbox.list()).messages.map(({ id }) => id).sort();
    const untilStored = (orderId: string) =>
      eventually(() => original.jobs.inbox.get(shop.idOf(orderId), shop.consumer));
    const broken = new Set(['replayed', 'discarded', 'requested', 'later']);
    const check = (orderId: string) => {
      if (broken.has(orderId)) throw new PermanentError('a bad deployment');
    };
    let running = await shop.startBilling(original, check);
    await shop.place(['replayed', 'discarded', 'requested']);
    await Promise.all(['replayed', 'discarded', 'requested'].map(untilStored));
    await running.stop();
    await messages(original, 'replay', 'requested');
    const restore = await database.backUp();
    await messages(original, 'discard', 'discarded', 'requested');
    broken.delete('replayed');
    await messages(original, 'replay', 'replayed');
    running = await shop.startBilling(original, check);
    await shop.place(['later']);
    await untilStored('later');
    await messages(original, 'discard', 'later');
    await shop.untilDone(original, ['replayed']);

    let billing!: App;
    await followRestore({
      Stop: () => running.stop(),
      Restore: async () => (billing = await openApp(defer, await restore())),
      Rewind: () => shop.rewind(),
      Start: () => shop.startBilling(billing),
      Resolve: async () => expect((await billing.jobs.deadLetters.list({ states: ['interrupted'] })).jobs).toEqual([]),
      async Replay() {
        await shop.untilDone(billing, ['later', 'requested']);
        await until(() => billing.log.of('message_rejected').length >= 2);
        expect(await paymentsOf(billing)).toEqual(['later', 'requested']);
        await until(async () => (await deadLettersOf(billing)).length === 2);
        expect(await deadLettersOf(billing)).toEqual(['discarded', 'replayed'].map(shop.idOf));

        await messages(billing, 'discard', 'discarded');
        await messages(billing, 'replay');
      },
      async Compare() {
        const all = ['later', 'replayed', 'requested'];
        await shop.untilDone(billing, all);
        expect([await paymentsOf(billing), shop.charged(), shop.announced()]).toEqual([all, all, all]);
      },
    });
  });

  test('an unsent message is sent although it was discarded, and one in review blocks its key again', async () => {
    const [shop, database] = [await startShop(defer, broker), await dumpedDatabase(defer)];
    const original = await createApp(defer, database.url);
    const add = (orderId: string, options: object) => {
      const message = { id: orderId, name: shop.bookedName, version: '1', content: JSON.stringify({ orderId }) };
      return original.jobs.outbox.addAndFlush(original.orm.em.fork(), message, options);
    };
    await add('refused', { key: 'k' });
    const refusing = original.jobs.relay({ transport: { publish: async () => [new PermanentError('refused')] } });
    await refusing.start();
    await until(async () => (await original.jobs.outbox.counts()).review === 1).finally(() => refusing.stop());
    await add('blocked', { key: 'k' });
    await add('discarded', {});
    await add('sent', {});
    const restore = await database.backUp();
    await original.jobs.outbox.discard({ ids: ['refused', 'discarded'] }, { limit: 'all' });
    const running = await shop.startBilling(original);
    await shop.untilDone(original, []);
    await running.stop();
    expect(shop.announced()).toEqual(['blocked', 'sent']);

    const billing = await openApp(defer, await restore());
    await shop.startBilling(billing);

    await until(async () => (await billing.jobs.outbox.counts()).pending === 1);
    expect(await billing.jobs.outbox.get('blocked')).toMatchObject({ state: 'pending' });
    await billing.jobs.outbox.resend({ ids: ['refused'] }, { limit: 1 });
    await shop.untilDone(billing, []);
    expect(shop.announced()).toEqual(['blocked', 'discarded', 'refused', 'sent']);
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

/** Runs the actions in the order of the page's steps. Each is named after the first word of its step. */
async function followRestore(actions: Readonly<Record<string, () => unknown>>): Promise<void> {
  const verbs = stepsOf(page, 'Restore a backup').map(step => /[A-Z]\w+/.exec(step)![0]);
  expect(verbs.toSorted()).toEqual(Object.keys(actions).sort());

  for (const verb of verbs) await actions[verb]!();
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
