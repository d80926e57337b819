import { once } from 'node:events';
import net from 'node:net';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { connect, type ChannelModel, type ConfirmChannel, type ConsumeMessage } from 'amqplib';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { jobEntities, Jobs, SnoozeError, type Message, type UnitOfWorkOptions } from '../../src/index.ts';
import { rabbitmqConsumer, type RabbitmqConsumerOptions } from '../../src/transports/rabbitmq/consumer.ts';
import type { RunningConsumer } from '../../src/transports/rabbitmq/index.ts';
import { resolveRabbitmqOptions } from '../../src/transports/rabbitmq/options.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { aMessage } from '../relay/world.ts';
import { spawnNode } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, dropOrm, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';

const programs = RabbitmqServer.find();
const singleActive = { 'x-single-active-consumer': true };

/** Ids such as `b:7`, whose key is the part before the colon. */
const keyed = (count: number, keys = 'abc') =>
  Array.from({ length: count }, (_, index) => `${keys[index % keys.length]}:${index}`);
const unkeyed = (count: number, prefix: string) => Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
const parse = ({ content }: ConsumeMessage) => JSON.parse(content.toString()) as Message;
const keyOf = (id: string) => (id.includes(':') ? id.split(':')[0]! : '');
/** A stable sort, so two lists are equal if each key has the same order in both. */
const byKey = (ids: readonly string[]) => [...ids].sort((a, b) => keyOf(a).localeCompare(keyOf(b)));

describeWith('rabbitmq-server', programs !== null)('a RabbitMQ consumer', () => {
  let server: RabbitmqServer;
  let connection: ChannelModel;
  let channel: ConfirmChannel;
  let orm: TestOrm;
  let jobs: Jobs;
  let log: Log;
  let queue: string;
  let handled: string[];
  let consumers: RunningConsumer[];
  let queues = 0;

  const sql = (text: string) => orm.em.fork().execute(text);
  const useJobs = (unitOfWork: UnitOfWorkOptions) => {
    jobs = new Jobs({ orm, logger: new Log(), notifications: false, unitOfWork });
  };
  const declare = async (type: string, args = {}) => {
    queue = `queue-${++queues}`;
    await channel.assertQueue(queue, { arguments: { 'x-queue-type': type, ...args } });
    return queue;
  };
  const publish = async (ids: readonly string[], copied = {}) => {
    for (const id of ids) {
      const headers = keyOf(id) === '' ? copied : { ...copied, 'ordering-key': keyOf(id) };
      channel.sendToQueue(queue, Buffer.from(JSON.stringify(aMessage({ id }))), { headers });
    }
    await channel.waitForConfirms();
  };
  const consume = async (
    before: (id: string) => unknown = () => {},
    {
      holdLimitMs,
      url = server.url,
      ...options
    }: Partial<RabbitmqConsumerOptions> & { holdLimitMs?: number; url?: string } = {},
  ) => {
    const handle = async (_unit: unknown, { id }: { id: string }) => {
      await before(id);
      handled.push(id);
    };
    const connecting = resolveRabbitmqOptions({ url, logger: log });
    // One `Jobs` would refuse a second handler for the queue.
    const replica = { unitOfWork: jobs.unitOfWork };
    consumers.push(await rabbitmqConsumer(connecting, replica, { queue, ...options }, handle, holdLimitMs).start());
    return consumers.at(-1)!;
  };
  /** From RabbitMQ 4.3 on, `basic.nack` doesn't count towards a queue's delivery limit. */
  const countsRequeues = () =>
    connection.connection.serverProperties.version.localeCompare('4.3', 'en', { numeric: true }) < 0;
  /** Closes a channel that holds the first messages, as a crashing consumer does. */
  const redeliver = async (messages: number, times: number) => {
    for (let round = 0; round < times; round++) {
      const holder = await connection.createChannel();
      let held = 0;
      await holder.consume(queue, () => void held++);
      await until(() => held === messages);
      await holder.close();
    }
  };
  /** Lets another process receive all messages up to `last`, and kills it. */
  const holdAndKill = async (options: Partial<RabbitmqConsumerOptions>, beforeKill?: () => Promise<unknown>) => {
    const args = [server.url, JSON.stringify([{ queue, ...options }])];
    const child = spawnNode('test/brokers/programs/snoozing-consumer.ts', args);
    try {
      await child.line(`holds ${queue}.`);
      await beforeKill?.();
    } finally {
      await child.kill();
    }
  };
  const state = () => channel.checkQueue(queue);
  const problems = () => messagingProblemsOf(jobs).current.map(({ code }) => code);
  const snooze = () => {
    throw new SnoozeError('1h');
  };
  const failOnce = (shouldFail: (id: string) => boolean) => {
    const failed = new Set<string>();
    return (id: string) => {
      if (shouldFail(id) && !failed.has(id) && failed.add(id)) throw new Error('not yet');
    };
  };
  const duringOutage = async (work: () => Promise<void>) => {
    await sql('alter table durable_inbox_message rename to away');
    await work().finally(() => sql('alter table away rename to durable_inbox_message'));
  };

  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!);
    orm = await createOrm('sqlite', jobEntities);
    connection = await connect(server.url, { noDelay: true });
    channel = await connection.createConfirmChannel();
  }, 90_000);
  beforeEach(async () => {
    await sql('delete from durable_inbox_message');
    await sql('delete from durable_inbox_content');
    useJobs({ retry: { base: 10 } });
    [log, handled, consumers] = [new Log(), [], []];
  });
  afterEach(async () => {
    await Promise.all(consumers.map(consumer => consumer.stop()));
    expect(problems()).toEqual([]);
  });
  afterAll(async () => {
    await connection.close();
    await dropOrm(orm);
    await server.stop();
  });

  describe.each(['classic', 'quorum'])('of a %s queue', type => {
    test('handles each key in order across retries, behind more failing messages than its prefetch', async () => {
      await declare(type);
      const ids = keyed(150);
      await publish([...unkeyed(120, 'waits'), ...ids]);
      const flaky = failOnce(id => id.endsWith('7'));
      await consume(id => (id.startsWith('waits') ? snooze() : flaky(id)), { prefetch: 20 });
      await until(() => handled.length === ids.length);

      expect(byKey(handled)).toEqual(byKey(ids));
      expect(log.of('message_not_handled').map(({ error }) => String(error))).toEqual(Array(15).fill('Error: not yet'));
    });

    test('keeps the order of messages that are republished with the delivery count of another queue', async () => {
      await declare(type);
      const ids = keyed(3, 'a');
      await publish(ids, { 'x-delivery-count': 20 });
      await consume(failOnce(id => id === 'a:0'));
      await until(() => handled.length === ids.length);

      expect(handled).toEqual(ids);
      expect(log.troubles).toEqual(['message_not_handled']);
    });

    test('loses and reorders nothing in a database outage of more than 20 hold limits', async () => {
      await declare(type);
      const ids = [...keyed(40), ...unkeyed(5, 'plain')];
      await consume(undefined, { holdLimitMs: 50 });
      await duringOutage(async () => {
        await publish(ids);
        await log.until('message_not_handled');
        const end = performance.now() + 40 * 50;
        await until(() => performance.now() > end);
        expect(problems()).toEqual(['consumer_paused']);
      });
      await until(() => handled.length === ids.length);

      expect(byKey(handled.filter(keyOf))).toEqual(byKey(ids.filter(keyOf)));
      expect(log.of('consumer_resumed')).toHaveLength(1);
      expect(problems()).toEqual([]);
    });

    test('leaves its waiting messages in order at a graceful restart', async () => {
      await declare(type);
      const ids = keyed(400);
      await publish([...ids, 'last']);
      const first = await consume(id => id === 'last' || snooze(), { consumer: 'first', concurrency: 2 });
      await until(() => handled.pop() === 'last');
      await first.stop();
      await consume();
      await until(() => handled.length === ids.length);

      expect(byKey(handled)).toEqual(byKey(ids));
    });

    test('leaves its waiting messages in order when it is killed', async () => {
      await declare(type);
      const ids = [...keyed(400), 'last'];
      await publish(ids);
      await holdAndKill({ concurrency: 2 });
      await until(async () => (await state()).consumerCount === 0);
      await consume();
      await until(() => handled.length === ids.length);

      expect(byKey(handled)).toEqual(byKey(ids));
    });

    test('leaves its waiting messages in order when it is killed, also to a standby', async () => {
      await declare(type);
      const ids = [...keyed(400), 'last'];
      await publish(ids);
      await holdAndKill({}, () => consume());
      await until(() => handled.length === ids.length);

      expect(byKey(handled)).toEqual(byKey(ids));
    });

    test('hands its waiting messages from standby to standby in order at graceful stops', async () => {
      await declare(type);
      const ids = keyed(400);
      let received = 0;
      const key = (delivery: ConsumeMessage) => (received++, keyOf(parse(delivery).id));
      const first = await consume(snooze, { consumer: 'first', key });
      const second = await consume(snooze, { consumer: 'second', key });
      await publish(ids.slice(0, 200));
      await until(() => received === 200);
      await Promise.all([first.stop(), publish(ids.slice(200, 300))]);
      await until(() => received >= 500);
      await consume();
      await Promise.all([second.stop(), publish(ids.slice(300))]);
      await until(() => handled.length === ids.length);

      expect(byKey(handled)).toEqual(byKey(ids));
    });

    test('handles each message once alongside a competing consumer', async () => {
      await declare(type);
      const flaky = failOnce(id => id.endsWith('7'));
      await Promise.all([1, 2].map(() => consume(flaky, { key: () => null })));
      const ids = [...keyed(60), ...unkeyed(60, 'plain')];
      await publish([...ids, ...ids, 'last']);
      await until(() => new Set(handled).size === ids.length + 1);

      expect(handled).toHaveLength(ids.length + 1);
    });

    test('is not stalled by waiting messages as a single active consumer, and keeps their order', async () => {
      await declare(type, singleActive);
      const ids = keyed(150);
      await publish([...ids, 'last']);
      const waitForLast = (id: string) => {
        if (id !== 'last' && !handled.includes('last')) throw new SnoozeError('100ms');
      };
      await consume(waitForLast);
      await consume(waitForLast);
      await until(() => handled.length === ids.length + 1);

      expect(byKey(handled)).toEqual(byKey([...ids, 'last']));
      expect(log.troubles).toEqual([]);
    });
  });

  test('leaves a key in order whose messages arrived between healthy ones', async () => {
    await declare('quorum');
    const ids = keyed(24, 'a');
    const first = await consume(id => keyOf(id) === '' || snooze(), { consumer: 'first', concurrency: 2 });
    for (const [index, id] of ids.entries()) {
      await publish([id, `healthy-${index}`]);
      await until(() => handled.pop() !== undefined);
    }
    await first.stop();
    await consume();
    await until(() => handled.length === ids.length);

    expect(handled).toEqual(ids);
  });

  test('leaves a key in order whose first message has passed the hold limit', async () => {
    await declare('quorum');
    const deliveries: string[] = [];
    const key = (delivery: ConsumeMessage) => (deliveries.push(parse(delivery).id), 'a');
    const first = await consume(snooze, { consumer: 'first', holdLimitMs: 600, key });
    await publish(['a:0']);
    const halfway = performance.now() + 300;
    await until(() => performance.now() > halfway);
    await publish(['a:1']);
    await until(() => deliveries.slice(-3).join() === 'a:1,a:0,a:1');
    await first.stop();
    await consume();
    await until(() => handled.length === 2);

    expect(handled).toEqual(['a:0', 'a:1']);
  });

  // Without a limit, which is the default before RabbitMQ 4.0, the queue puts a requeued message behind its backlog.
  test('hands a key to a standby in order after the hold limit, if the quorum queue has a delivery limit', async () => {
    await declare('quorum', { ...singleActive, 'x-delivery-limit': 20 });
    const ids = keyed(4, 'a');
    await publish(ids);
    let deliveries = 0;
    const key = () => (deliveries++, 'a');
    const first = await consume(snooze, { consumer: 'first', prefetch: 2, holdLimitMs: 600, key });
    await consume();
    await until(() => deliveries >= 4);
    await first.stop();
    await until(() => handled.length === ids.length);

    expect(handled).toEqual(ids);
  });

  test('fetches no more than `prefetch` while no message waits, and does not report a backlog as a problem', async () => {
    await declare('classic');
    await publish(unkeyed(1100, 'plain'));
    const ready: number[] = [];
    const count = async () => ready.length < 3 && ready.push((await state()).messageCount);
    const first = await consume(count, { prefetch: 1 });
    await until(() => ready.length === 3);
    await first.stop();
    await consume(undefined, { prefetch: 1100 });
    await until(() => handled.length === 1100);

    expect(ready).toEqual([1099, 1098, 1097]);
    expect(log.troubles).toEqual([]);
  });

  test('raises its default prefetch if waiting messages without keys stall it as a single active consumer', async () => {
    await declare('quorum', singleActive);
    await publish([...unkeyed(30, 'waits'), 'last']);
    await consume(id => id === 'last' || snooze(), { key: () => null });
    await until(() => handled.length === 1);

    expect(log.troubles).toEqual([]);
  });

  test('reports an explicit prefetch that stalls a single active consumer', async () => {
    await declare('quorum', singleActive);
    await publish(keyed(8, 'a'));
    await consume(
      () => {
        if (log.of('consumer_full').length === 0) throw new SnoozeError('100ms');
      },
      { prefetch: 5 },
    );
    await until(() => handled.length === 8 && problems().length === 0);

    expect(log.troubles).toEqual(['consumer_full']);
  });

  test('stops fetching at 1,000 held messages, and reports that', async () => {
    await declare('classic');
    await publish([...keyed(1100, 'a'), 'last']);
    await consume(snooze);
    await log.until('consumer_full');
    await until(async () => (await state()).messageCount === 101);

    expect(log.troubles).toEqual(['consumer_full']);
    expect(problems()).toEqual(['consumer_full']);
  });

  test('keeps an auto-delete queue while it replaces its subscription, and in an outage', async () => {
    await channel.assertQueue((queue = 'auto-delete'), { autoDelete: true });
    let deliveries = 0;
    await consume(id => id === 'last' || snooze(), { holdLimitMs: 50, key: () => (deliveries++, null) });
    await duringOutage(async () => {
      await publish(unkeyed(30, 'waits'));
      await until(() => deliveries > 100);
    });
    await publish(['last']);
    await until(() => handled.length === 1);

    expect(log.of('consumer_disconnected')).toEqual([]);
  });

  test('treats a rejected receipt as a failure of that message, not as an outage', async () => {
    await declare('quorum');
    await sql(`create trigger refuse before insert on durable_inbox_message when new.message_id = 'a:0'
      begin select raise(abort, 'refused'); end`);
    await publish(['a:0', 'a:1', ...unkeyed(50, 'plain')]);
    await consume();
    await until(() => handled.length === 50);
    expect(problems()).toEqual([]);
    await sql('drop trigger refuse');
    await until(() => handled.length === 52);

    expect(handled.slice(50)).toEqual(['a:0', 'a:1']);
    expect(log.troubles).toEqual(['message_not_handled']);
  });

  test('requeues a failed message without a key, until the delivery limit or `maxFailures` ends its retries', async () => {
    const dead = await declare('classic');
    await declare('quorum', { 'x-delivery-limit': 2, 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': dead });
    useJobs({ retry: { base: 10 }, maxFailures: 4 });
    let tries = 0;
    await publish(['broken']);
    await consume(() => Promise.reject(new Error('broken', { cause: tries++ })));
    await until(async () => (await channel.checkQueue(dead)).messageCount === 1);

    expect({ tries, troubles: log.troubles }).toEqual(
      countsRequeues()
        ? { tries: 3, troubles: ['message_not_handled'] }
        : { tries: 5, troubles: ['message_not_handled', 'message_rejected'] },
    );
  });

  test('moves the messages that a quorum queue is about to discard to the database, and runs them in order', async () => {
    await declare('quorum');
    await publish(['a:0', 'a:1', 'plain']);
    await redeliver(3, 20);
    const first = await consume(() => Promise.reject(new SnoozeError('1s')));
    await until(() => log.of('message_near_delivery_limit').length === 3);
    await until(async () => (await sql(`select 1 from durable_inbox_content where consumer <> ''`)).length === 3);
    await first.stop();
    expect((await jobs.inbox.list()).messages).toEqual([]);

    await consume();
    await until(() => handled.length === 3);
    expect(handled.filter(id => id !== 'plain')).toEqual(['a:0', 'a:1']);
  });

  test('starts no handler before it has stored all messages near their limit, which a crash would lose', async () => {
    await declare('quorum');
    await publish(keyed(40, 'abcdefghijklmnopqrst'));
    await redeliver(40, 15);
    let stored: Promise<unknown[]> | undefined;
    await consume(async () => void (stored ??= sql(`select 1 from durable_inbox_content where consumer <> ''`)));
    await until(() => handled.length === 40);

    expect(await stored).toHaveLength(40);
  });

  test('spares the deliveries in a crash loop, and subscribes once a process has survived', async () => {
    const shared = await createOrm('sqlite', jobEntities, { file: true });
    const dbName = dbNameOf(shared);
    jobs = new Jobs({ orm: shared, logger: new Log(), notifications: false });
    const counts: unknown[] = [];
    const read = (delivery: ConsumeMessage) => (
      counts.push(delivery.properties.headers!['x-delivery-count']),
      parse(delivery)
    );

    for (const order of ['keys', 'none']) {
      await declare('quorum');
      await publish([`a:${order}`]);
      await redeliver(1, 5);
      for (let starts = 0; starts < 7; starts++) {
        await spawnNode('test/brokers/programs/crashing-consumer.ts', [server.url, dbName, queue, order]).exited;
        await until(async () => (await state()).messageCount === 1 && (await state()).consumerCount === 0);
      }
      await consume(undefined, { read, ...(order === 'none' && { key: () => null }) });
      expect(log.of('consumer_blocked').at(-1)).toMatchObject({ queue });
    }
    await eventually(() => counts.length === 2 && problems().length === 0, 60_000);
    await Promise.all(consumers.map(consumer => consumer.stop()));
    await dropOrm(shared);

    expect(counts).toEqual([10, 10]);
  }, 120_000);

  test('takes no orderly stops for a crash loop', async () => {
    await declare('quorum');
    await publish(['a:0']);
    for (let starts = 0; starts < 12; starts++) {
      await publish([`b:${starts}`]);
      const consumer = await consume(id => id.startsWith('b') || snooze());
      await until(() => handled.length > starts);
      await consumer.stop();
    }

    expect(log.of('consumer_blocked')).toEqual([]);
  });

  test('receives nothing after three consumers have left a message near its limit unstored, except with a small `prefetch`', async () => {
    await declare('quorum');
    await publish(['a:0']);
    await redeliver(1, 15);
    await sql(`create trigger refuse before insert on durable_inbox_content when new.consumer <> ''
      begin select raise(abort, 'refused'); end`);
    for (let starts = 1; starts <= 3; starts++) {
      const consumer = await consume(() => Promise.reject(new SnoozeError('1s')));
      await until(() => log.of('message_near_delivery_limit').length === starts);
      await consumer.stop();
    }
    await sql('drop trigger refuse');
    const refused = await consume();
    expect(log.of('consumer_blocked')).toMatchObject([{ queue }]);
    expect(await state()).toMatchObject({ messageCount: 1, consumerCount: 0 });

    await refused.stop();
    const small = await consume(undefined, { prefetch: 20 });
    await until(() => handled.length === 1);
    await small.stop();
    await publish(['a:1']);
    await consume();
    await until(() => handled.length === 2);
  });

  test('takes stops for a crash loop if they come before the prefetch has arrived', async () => {
    await declare('quorum');
    for (const id of keyed(200)) {
      channel.sendToQueue(queue, Buffer.from(JSON.stringify(aMessage({ id, content: 'x'.repeat(200_000) }))));
    }
    await channel.waitForConfirms();
    await redeliver(200, 5);
    for (let starts = 0; starts < 6; starts++) {
      await until(async () => (await state()).messageCount === 200);
      await (await consume(snooze, { key: () => 'one' })).stop();
    }

    expect(log.of('consumer_blocked')).toHaveLength(1);
  });

  test('orders by the result of `key`, and rejects a delivery for which `key` or `read` fails', async () => {
    await declare('classic');
    await publish(['one', 'two', 'no-key', 'no-message']);
    const read = (delivery: ConsumeMessage) => (parse(delivery).id === 'no-message' ? null! : parse(delivery));
    const key = (delivery: ConsumeMessage) => (parse(delivery).id === 'no-key' ? snooze() : delivery.fields.routingKey);
    await consume(
      failOnce(id => id === 'one'),
      { key, read },
    );
    await until(() => handled.length === 2 && log.of('message_rejected').length === 2);

    expect(handled).toEqual(['one', 'two']);
    await expect(consume(undefined, { key: 'id' as never })).rejects.toMatchObject({ option: 'key' });
  });

  test('logs why it lost its queue and why it cannot reconnect', async () => {
    await declare('classic');
    await consume();
    await channel.deleteQueue(queue);

    expect(String((await log.until('consumer_disconnected')).error)).toContain('may have been deleted');
    expect(String((await log.until('consumer_connect_failed')).error)).toContain('NOT_FOUND');
    expect(problems()).toEqual(['consumer_disconnected']);
    await channel.assertQueue(queue);
    await log.until('consumer_connected');
    expect(problems()).toEqual([]);
  });

  test('stops without waiting for a connect', async () => {
    await declare('classic');
    const sockets: net.Socket[] = [];
    const proxy = net.createServer(socket => {
      if (sockets.push(socket.on('error', () => {}).resume()) > 1) return;
      const upstream = net.connect(Number(new URL(server.url).port), '127.0.0.1').on('error', () => {});
      socket
        .on('close', () => upstream.destroy())
        .pipe(upstream)
        .pipe(socket);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const consumer = await consume(undefined, { url: `amqp://127.0.0.1:${(proxy.address() as net.AddressInfo).port}` });
    sockets[0]!.destroy();
    await until(() => sockets.length === 2);
    await consumer.stop();
    await once(proxy.close(), 'close');

    expect(log.troubles).toEqual(['consumer_disconnected']);
  });

  describe('whose server falls silent at the subscription', () => {
    const consumerTag = 'mikro-orm-jobs';
    let proxy: LoadBalancer;
    const start = (timeout: number) => {
      const url = `amqp://127.0.0.1:${proxy.port}`;
      const connecting = resolveRabbitmqOptions({ url, socket: { timeout }, logger: log });
      return rabbitmqConsumer(connecting, jobs, { queue }, async () => {}).start();
    };

    beforeEach(async () => {
      await declare('classic');
      proxy = await LoadBalancer.start([server.url]);
    });
    afterEach(() => proxy.stop());

    test('fails to start after `socket.timeout`', async () => {
      proxy.silentFrom = consumerTag;

      await expect(start(1000)).rejects.toMatchObject({ code: 'ETIMEDOUT' });
      await until(() => proxy.open === 0);
    });

    test('closes the socket of a reconnect when it stops', async () => {
      const consumer = await start(600_000);
      proxy.silentFrom = consumerTag;
      proxy.cut();
      await until(() => proxy.isSilent);

      await consumer.stop();

      await until(() => proxy.open === 0);
      expect(log.troubles).toEqual(['consumer_disconnected']);
    });
  });
});
