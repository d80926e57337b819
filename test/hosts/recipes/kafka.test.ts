import { MikroORM } from '@mikro-orm/core';
import type { KafkaMessage } from 'kafkajs';
import { Jobs, type Message, type OutboxOptions } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, test, type TestContext } from 'node:test';
import { orderIds } from './application.js';
import { Database } from './database.js';
import { orderPaid } from './kafka-handlers.js';
import { startRelay } from './kafka-relay.js';
import { errorCodes, MockCluster } from './mock-cluster.js';
import { ormOptions } from './shop.js';
import { until } from './until.js';

describe('the relay', { concurrency: 3 }, () => {
  for (const fault of ['unknownTopic', 'unauthorizedTopic', 'invalidTopic'] as const) {
    test(`${fault} fails only that topic's messages, until it is fixed`, async t => {
      const { cluster, jobs, add, relay, untilSent, failedIds } = await arrange(t);
      await cluster.setTopicError('new', errorCodes[fault]);
      await add([paid('early')], { destination: 'new' });
      await add(orderIds(100).map(paid));

      await relay();
      await untilSent(100);

      assert.deepEqual(await failedIds(), ['early']);
      assert.match((await jobs.outbox.get('early'))!.lastError!, /Topic new: /);
      const records = await cluster.read('order.paid');
      await until(() => records.length >= 100);
      assert.deepEqual(idsOf(records), orderIds(100).sort());
      await cluster.setTopicError('new', errorCodes.none);
      await untilSent(101);
    });
  }

  test('a topic that is deleted after its first use fails no other topic', async t => {
    const { cluster, add, relay, untilSent, failedIds } = await arrange(t);
    await add([paid('first')], { destination: 'old' });
    await relay();
    await untilSent(1);

    await cluster.setTopicError('old', errorCodes.unknownTopic);
    await add([paid('second')]);
    await untilSent(2);

    assert.deepEqual(await failedIds(), []);
  });

  test('an oversized batch is split, and only an oversized message goes to review', async t => {
    const { cluster, jobs, add, relay, untilSent, failedIds } = await arrange(t);
    cluster.maxProduceBytes = 2000;
    await add(
      orderIds(100)
        .map(paid)
        .toSpliced(30, 0, orderPaid.create({ orderId: 'large', note: 'x'.repeat(2000) }, { id: 'large' })),
    );

    await relay();
    await untilSent(100);

    assert.equal((await jobs.outbox.get('large'))!.stopCode, 'refused');
    assert.deepEqual(await failedIds(), ['large']);
    const records = await cluster.read('order.paid');
    await until(() => records.length >= 100);
    assert.deepEqual(idsOf(records), orderIds(100).sort());
  });

  for (const [fault, during] of [
    ['stopped', 'duringOutage'],
    ['silent', 'duringSilence'],
  ] as const) {
    test(`a ${fault} broker counts no failure, even against the only pending message`, async t => {
      const { cluster, database, add, relay, untilSent, failedIds } = await arrange(t);
      await add([paid('before')]);
      await relay();
      await untilSent(1);

      await cluster[during](async () => {
        await add([paid('during')]);
        await until(() => database.count('durable_outbox_message where send_count >= 3'));
      });
      await untilSent(2);

      assert.deepEqual(await failedIds(), []);
    });
  }
});

// These tests mostly wait for leases, retries and rebalances.
describe('the consumer', { concurrency: 7 }, () => {
  for (const host of ['KafkaJS', 'NestJS', 'batches']) {
    test(`${host}: after SIGKILL in a handler, each message takes effect once and in key order`, async t => {
      const { database, add, relay, consume, untilStaged } = await arrange(t);
      const ids = orderIds(40);
      await add(ids.map(paid), { key: 'customer' });
      await database.block('durable_job', paid('order-20').content);
      await relay();
      const killed = consume(host);
      await database.untilBlocked();

      await killed.kill('SIGKILL');
      await database.unblock();
      const successor = consume(host);

      assert.deepEqual(await untilStaged('order-39'), ids);
      assert.equal(await successor.kill('SIGTERM'), 0);
    });

    test(`${host}: invalid records are dead-lettered unchanged, without a retry`, async t => {
      const { cluster, send, consume, untilStaged } = await arrange(t);
      const invalid: Array<[string | Buffer | null, RegExp]> = [
        [null, /UTF-8/],
        [Buffer.from(body('café'), 'latin1'), /UTF-8/],
        ['', /JSON/],
        ['not JSON', /JSON/],
        ['null', /be an object/],
        [body('no id', { id: undefined }), /`id`/],
        [body('first', { content: '{"orderId":"other"}' }), /content differs/],
        [body('cut off', { content: '{' }), /PermanentError/],
        [body('number', { content: '{"orderId":42}' }), /orderId/],
        [body('number', { content: '{"orderId":42}' }), /Already dead-lettered/],
        [body('large', { content: JSON.stringify({ orderId: 'x'.repeat(1_100_000) }) }), /payload/],
        [body('unknown', { name: 'order.lost' }), /Unknown message order.lost/],
      ];
      await send(body('first'), ...invalid.map(([value]) => value), body('first'), body('the last'));

      const consumer = consume(host);

      assert.deepEqual(await untilStaged('the last'), ['first', 'the last']);
      assert.doesNotMatch(consumer.output, /Error when calling each/);
      const dead = await cluster.read('billing.dead');
      await until(() => dead.length >= invalid.length);
      for (const [value, reason] of invalid) {
        const copies = dead.filter(record => hexOf(record.value) === hexOf(value));
        assert.match(copies.map(record => record.headers!.error).join(), reason);
      }
      if (host !== 'NestJS') assert.deepEqual([dead[0]!.key, dead[0]!.headers!.origin].map(String), ['{}', '[]']);
    });

    for (const fault of ['unknownTopic', 'unauthorizedTopic'] as const) {
      test(`${host}: a record waits for a dead letter topic with ${fault}`, async t => {
        const { cluster, send, consume, untilStaged } = await arrange(t);
        await cluster.setTopicError('billing.dead', errorCodes[fault]);
        await send('not JSON', body('next'));

        await consume(host).untilLogged('Error when calling each');
        await cluster.setTopicError('billing.dead', errorCodes.none);

        assert.deepEqual(await untilStaged('next'), ['next']);
        const dead = await cluster.read('billing.dead');
        await until(() => dead.length > 0);
        assert.equal(String(dead[0]!.value), 'not JSON');
      });
    }

    test(`${host}: a failing handler and outages of the database and the broker lose nothing`, async t => {
      const { cluster, database, send, consume, untilStaged } = await arrange(t);
      await database.query('alter table durable_job add constraint refuse check (false)');
      await send(body('handler'));
      const consumer = consume(host);
      await consumer.untilLogged(`Retrying ${host === 'batches' ? 'offset 0' : 'message handler'}: failed`);
      await database.query('alter table durable_job drop constraint refuse');
      await untilStaged('handler');

      await database.duringOutage(async () => {
        await send(body('database'));
        await consumer.untilLogged('not currently accepting connections');
      });
      await untilStaged('database');
      consumer.output = '';
      await cluster.duringOutage(() => consumer.untilLogged('Restarting the consumer'));
      await send(body('broker'));

      assert.deepEqual(await untilStaged('broker'), ['handler', 'database', 'broker']);
    });
  }

  test('batches: only the failing record is blamed, and the records behind it wait', async t => {
    const { database, send, consume, untilStaged } = await arrange(t);
    const ids = orderIds(120);
    await send(...ids.map(id => body(id)));

    await database.whileRefusingJob('order-60', async () => {
      await consume('batches').untilLogged('Retrying offset 60: failed');
      assert.deepEqual(await database.staged(), ids.slice(0, 60));
      assert.deepEqual(await database.failedMessageIds(), ['order-60']);
    });

    assert.deepEqual(await untilStaged('order-119'), ids);
  });

  test('batches: a shutdown finishes the running batch, and leaves the rest to a successor', async t => {
    const { database, ids, consumer, consume, untilStaged } = await arrangeBlockedBatch(t);

    const exitCode = consumer.kill('SIGTERM');
    await consumer.untilLogged('consumer is stopping');
    await database.unblock();

    assert.equal(await exitCode, 0);
    assert.deepEqual(await database.staged(), ids.slice(0, 50));
    consume('batches');
    assert.deepEqual(await untilStaged('order-119'), ids);
    assert.deepEqual((await database.jobsPerTransaction()).slice(-2), [50, 20]);
  });

  test('batches: a rebalance is noticed after the running batch, and loses nothing', async t => {
    const { cluster, database, ids, consumer, untilStaged } = await arrangeBlockedBatch(t);

    await cluster.announceRebalance();
    await database.block('durable_job', paid('order-50').content);
    await database.query(`select pg_advisory_unlock(hashtext('durable_job'), hashtext('${paid('order-20').content}'))`);
    await consumer.untilLogged('The group is rebalancing, re-joining');

    assert.deepEqual(await database.staged(), ids.slice(0, 50));
    await database.unblock();
    assert.deepEqual(await untilStaged('order-119'), ids);
  });
});

/** Starts a consumer that has fetched three batches, and is blocked in the first. */
async function arrangeBlockedBatch(t: TestContext) {
  const arranged = await arrange(t);
  const ids = orderIds(120);
  await arranged.send(...ids.map(id => body(id)));
  await arranged.database.block('durable_job', paid('order-20').content);
  const consumer = arranged.consume('batches');
  await arranged.database.untilBlocked();

  return { ...arranged, ids, consumer };
}

/** Each test has its own cluster, because the samples name their topics and group. */
async function arrange(t: TestContext) {
  const cluster = await new MockCluster().start();
  const database = await new Database().create();
  const orm = await MikroORM.init(ormOptions(database.url));
  const jobs = new Jobs({ orm });
  const stops: Array<() => Promise<unknown>> = [() => orm.close(), () => database.drop(), () => cluster.stop()];
  t.after(async () => {
    for (const stop of stops) await stop();
  });
  await database.trackJobs();
  const staged = () => database.staged();

  return {
    cluster,
    database,
    jobs,
    add: (messages: Message[], options?: OutboxOptions) =>
      jobs.unitOfWork.execute(async ({ outbox }) => messages.forEach(message => outbox.add(message, options))),
    relay: async () => void stops.unshift(await startRelay(jobs, cluster.kafka)),
    untilSent: (count: number) =>
      until(async () => (await database.count(`durable_outbox_message where state = 'sent'`)) === count),
    failedIds: () => database.query('select id from durable_outbox_message where failure_count > 0'),
    /** Sends to one partition, with a key and a header that Nest parses into objects. */
    send: (...values: Array<string | Buffer | null>) =>
      cluster.send(
        'order.paid',
        values.map(value => ({ key: '{}', headers: { origin: '[]' }, value })),
      ),
    consume: (host: string) => {
      const consumer = startConsumer(host, { DATABASE_URL: database.url, KAFKA_BROKER: cluster.address });
      stops.unshift(() => consumer.kill('SIGKILL').then(() => console.log(consumer.output.slice(-2000))));
      return consumer;
    },
    /** Returns the order ids of all jobs, oldest first. */
    untilStaged: (orderId: string) => until(async () => (await staged()).includes(orderId)).then(staged),
  };
}

function startConsumer(host: string, env: NodeJS.ProcessEnv) {
  const child = spawn(process.execPath, ['compiled/start-kafka.js', host], { env: { ...process.env, ...env } });
  const closed = once(child, 'close');
  const consumer = {
    output: '',
    untilLogged: (text: string): Promise<void> => until(() => consumer.output.includes(text)),
    /** Returns the exit code. */
    async kill(signal: NodeJS.Signals): Promise<unknown> {
      child.kill(signal);
      return (await closed)[0];
    },
  };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => (consumer.output += text));

  return consumer;
}

function paid(id: string): Message {
  return orderPaid.create({ orderId: id }, { id });
}

function body(id: string, changes: Partial<Message> = {}): string {
  return JSON.stringify({ id, name: 'order.paid', version: '1', content: JSON.stringify({ orderId: id }), ...changes });
}

function idsOf(records: readonly KafkaMessage[]): string[] {
  return records.map(({ value }): string => JSON.parse(String(value)).id).sort();
}

function hexOf(value: string | Buffer | null): string | null {
  return value === null ? null : Buffer.from(value).toString('hex');
}
