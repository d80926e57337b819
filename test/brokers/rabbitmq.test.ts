import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { connect, type Channel, type ChannelModel, type ConsumeMessage } from 'amqplib';
import type { EntityManager } from '@mikro-orm/sqlite';
import { Test } from '@nestjs/testing';
import { Jobs, PermanentError, type Message, type Unit } from '../../src/index.ts';
import { ConsumeMessage as Consume, JobsModule } from '../../src/nestjs/index.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { rabbitmq, type Rabbitmq, type RunningConsumer } from '../../src/transports/rabbitmq/index.ts';
import { decorate, ormModule } from '../nestjs/shop.ts';
import { aMessage, ids, World } from '../relay/world.ts';
import { Log } from '../executor/support/log.ts';
import { placeOf, Recording } from '../opentelemetry/support/recording.ts';
import { dropOrm } from '../support/orm.ts';
import { describeWith } from '../support/describe-with.ts';
import { until } from '../support/until.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';

const programs = RabbitmqServer.find();

describeWith('rabbitmq-server', programs !== null)('with RabbitMQ', () => {
  let server: RabbitmqServer;
  let connection: ChannelModel;
  let channel: Channel;
  let world: World;
  let log: Log;
  let broker: Rabbitmq;
  let consumers: RunningConsumer[];

  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!);
    world = await World.open('sqlite');
  }, 90_000);
  beforeEach(async () => {
    world = await world.refreshed();
    connection = await connect(server.url);
    connection.on('error', () => {});
    channel = await connection.createChannel();
    await channel.assertExchange('events', 'topic');
    await channel.assertExchange('dead', 'fanout');
    for (const queue of ['billing', 'dead']) await channel.deleteQueue(queue);
    await channel.assertQueue('billing', { durable: true, deadLetterExchange: 'dead' });
    await channel.assertQueue('dead', { durable: true });
    await channel.bindQueue('billing', 'events', 'order.*');
    await channel.bindQueue('dead', 'dead', '');
    log = new Log();
    broker = rabbitmq({ url: server.url, exchange: 'events', logger: log });
    consumers = [];
  });
  afterEach(async () => {
    await Promise.all(consumers.map(consumer => consumer.stop()));
    await world.stop();
    await broker.close();
    await connection.close().catch(() => {});
  });
  afterAll(async () => {
    await dropOrm(world.orm);
    await server.stop();
  });

  const delivered = async (queue = 'billing'): Promise<ConsumeMessage> => {
    for (;;) {
      const message = await channel.get(queue, { noAck: true });
      if (message !== false) return message as unknown as ConsumeMessage;
    }
  };
  const waiting = async (queue: string) => (await channel.checkQueue(queue)).messageCount;
  const consume = async (handle: (id: string, em: EntityManager) => Promise<void> | void, options = {}) => {
    const consumer = await broker.consume(world.jobs, { queue: 'billing', ...options }, async ({ em }, { id }) =>
      handle(id, em as never),
    );
    consumers.push(consumer);
    return consumer;
  };

  test('a Nest application sends its messages, and has a method handle what it receives', async () => {
    class Refunds {
      readonly ids: string[] = [];

      async refunded(_unit: Unit<never>, { id }: Message): Promise<void> {
        this.ids.push(id);
      }
    }
    decorate(Refunds, 'refunded', Consume({ queue: 'billing' }));
    const module = await Test.createTestingModule({
      imports: [ormModule(world.orm), JobsModule.forRoot({ broker, start: true, logger: log })],
      providers: [Refunds],
    }).compile();
    await module.init();

    await world.orm.em.fork().transactional(em => module.get(Jobs).outbox.add(em, aMessage({ id: 'refund-1' })));
    await until(() => module.get(Refunds).ids.length > 0);
    await module.close();

    expect(module.get(Refunds).ids).toEqual(['refund-1']);
    expect(await waiting('billing')).toBe(0);
  });

  test('a message arrives with its id, content and metadata', async () => {
    await world.add([{ id: 'order-1:placed', content: '{"cents":90071992547409931}' }], {
      correlationId: 'c-1',
      baggage: 'tenant=acme',
      traceParent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
    });
    await world.relay({ transport: broker }).start();

    const { fields, properties, content } = await delivered();
    expect(fields).toMatchObject({ exchange: 'events', routingKey: 'order.placed' });
    expect(properties).toMatchObject({
      messageId: 'order-1:placed',
      type: 'order.placed',
      correlationId: 'c-1',
      contentType: 'application/json',
      deliveryMode: 2,
      headers: { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01', baggage: 'tenant=acme' },
    });
    expect(content.toString()).toBe(
      '{"id":"order-1:placed","name":"order.placed","version":"1","content":"{\\"cents\\":90071992547409931}"}',
    );
  });

  test('an unroutable message is not sent, and the rest of its batch is', async () => {
    await world.add([{ id: 'lost' }], { destination: 'nobody' });
    await world.add([{ id: 'ü'.repeat(200) }, { id: 'two' }]);
    await world.add([{ id: 'far' }], { destination: 'ü'.repeat(200) });
    await world.relay({ transport: broker }).start();
    await until(async () => (await world.message('two')).state === 'sent');

    expect(await world.message('lost')).toMatchObject({
      state: 'pending',
      failureCount: 1,
      lastError: expect.stringContaining('No queue is bound to the exchange "events" for the routing key "nobody"'),
    });
    expect(await world.message('far')).toMatchObject({ state: 'review', stopCode: 'refused' });
    expect(await waiting('billing')).toBe(2);
  });

  test('a missing exchange counts no failures: the messages wait for it', async () => {
    await world.add(ids(3));
    const transport = rabbitmq({ url: server.url, exchange: 'later', logger: log });
    await world.relay({ transport }).start();
    await until(() => world.log.of('relay_failed').length === 1);

    expect(String(world.log.of('relay_failed')[0]!.error)).toContain("no exchange 'later'");
    expect((await world.message('m-1')).failureCount).toBe(0);
    await channel.assertExchange('later', 'fanout', { autoDelete: true });
    await channel.bindQueue('billing', 'later', '');
    await until(async () => (await waiting('billing')) === 3);
  });

  test('each message is handled once, however often it is delivered', async () => {
    const handled: string[] = [];
    await consume(id => void handled.push(id));
    await world.add(ids(50));
    await world.relay({ transport: broker }).start();
    await until(() => handled.length === 50);
    const document = JSON.stringify(aMessage({ id: 'm-1' }));
    channel.publish('events', 'order.placed', Buffer.from(document));
    channel.publish('events', 'order.placed', Buffer.from(JSON.stringify(aMessage({ id: 'last' }))));
    await until(() => handled.includes('last'));

    expect(handled).toHaveLength(51);
  });

  test('a trace propagates through the server to the consumer', async () => {
    const recording = new Recording();
    const jobs = new Jobs({ orm: world.orm, logger: log, notifications: false, telemetry: openTelemetry() });
    consumers.push(await broker.consume(jobs, { queue: 'billing' }, async () => {}));
    await world.add([{ id: 'a' }], { traceParent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' });
    await world.relay({ transport: broker }).start();
    await until(() => recording.spans.length === 1);
    const place = placeOf(recording.one('process billing'));
    await recording.end();

    expect(place).toEqual({ parent: undefined, links: ['00f067aa0ba902b7'] });
  });

  test('a failed message is redelivered, and a permanently failed one is dead-lettered', async () => {
    const tries: string[] = [];
    await consume(id => {
      tries.push(id);
      if (id === 'bad') throw new PermanentError('no such order');
      if (tries.filter(tried => tried === id).length === 1) throw new Error('not yet');
    });
    for (const id of ['bad', 'slow']) {
      channel.publish('events', 'order.placed', Buffer.from(JSON.stringify(aMessage({ id }))));
    }
    channel.publish('events', 'order.placed', Buffer.from('hello'));

    const dead = [await delivered('dead'), await delivered('dead')].map(({ content }) => content.toString());
    expect(dead).toEqual(expect.arrayContaining(['hello', JSON.stringify(aMessage({ id: 'bad' }))]));
    expect(log.of('message_rejected')).toHaveLength(2);
    // Its retry is scheduled by then, so the clock moves past it.
    await log.until('message_not_handled');
    world.clock.advance(60_000);
    await until(() => tries.filter(id => id === 'slow').length === 2);
  });

  test('messages from other producers are parsed by a custom function', async () => {
    const handled: string[] = [];
    const read = ({ properties, content }: ConsumeMessage) => {
      return { id: String(properties.messageId), name: 'legacy', version: '1', content: content.toString() };
    };
    await consume(id => void handled.push(id), { read, consumer: 'from legacy' });
    channel.publish('events', 'order.placed', Buffer.from('<order/>'), { messageId: 'x-1' });
    await until(() => handled.length === 1);

    expect(handled).toEqual(['x-1']);
  });

  test('a stop waits for the running callbacks, and leaves the rest in the queue', async () => {
    let end = () => {};
    const began = new Promise<void>(resolve => {
      void consume(
        () => {
          resolve();
          return new Promise<void>(ended => (end = ended));
        },
        { concurrency: 1 },
      );
    });
    for (const { id } of ids(5)) {
      channel.publish('events', 'order.placed', Buffer.from(JSON.stringify(aMessage({ id }))));
    }
    await began;
    const stopped = consumers[0]!.stop();
    end();
    await stopped;

    await until(async () => (await waiting('billing')) === 4);
  });

  test('a consumer requires its queue', async () => {
    await expect(consume(() => {}, { queue: 'missing' })).rejects.toThrow("no queue 'missing'");
    await expect(consume(() => {}, { prefetch: 0 })).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option: 'prefetch',
    });
  });

  test('a server crash loses no message, and both sides reconnect', async () => {
    const handled = new Set<string>();
    await consume(id => void handled.add(id));
    await world.relay({ transport: broker, retry: { base: 10 } }).start();
    await world.add(ids(200, 'before'));
    await until(() => handled.size > 20);

    await server.crash();
    await world.add(ids(200, 'meanwhile'));
    await server.start();
    await until(() => handled.size === 400);

    expect(log.of('consumer_disconnected')).toHaveLength(1);
    expect((await world.jobs.outbox.counts()).review).toBe(0);
  }, 120_000);
});
