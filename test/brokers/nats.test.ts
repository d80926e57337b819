import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { propagation } from '@opentelemetry/api';
import { jetstreamManager, type ConsumerInfo, type JetStreamManager, type JsMsg } from '@nats-io/jetstream';
import { connect, nanos, type NatsConnection } from '@nats-io/transport-node';
import { RequestContext } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/sqlite';
import { Test } from '@nestjs/testing';
import { Jobs, PermanentError } from '../../src/index.ts';
import { ConsumeMessage, JobsModule } from '../../src/nestjs/index.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { nats, type Nats, type RunningConsumer } from '../../src/transports/nats/index.ts';
import { aMessage, ids, World } from '../relay/world.ts';
import { Log } from '../executor/support/log.ts';
import { decorate, ormModule } from '../nestjs/shop.ts';
import { placeOf, Recording } from '../opentelemetry/support/recording.ts';
import { dropOrm } from '../support/orm.ts';
import { describeWith } from '../support/describe-with.ts';
import { until } from '../support/until.ts';
import { NatsServer } from './support/nats-server.ts';

const programs = NatsServer.find();

describeWith('nats-server', programs !== null)('with NATS', () => {
  let server: NatsServer;
  let connection: NatsConnection;
  let manager: JetStreamManager;
  let world: World;
  let log: Log;
  let broker: Nats;
  let consumers: RunningConsumer[];

  beforeAll(async () => {
    server = await NatsServer.start(programs!);
    world = await World.open('sqlite');
  });
  beforeEach(async () => {
    world = await world.refreshed();
    connection = await connect({ servers: server.url, reconnectTimeWait: 100, maxReconnectAttempts: -1 });
    manager = await jetstreamManager(connection);
    await manager.streams.delete('events').catch(() => {});
    await manager.streams.add({ name: 'events', subjects: ['order.*'], max_msg_size: 10_000 });
    await manager.consumers.add('events', {
      durable_name: 'billing',
      ack_policy: 'explicit',
      ack_wait: nanos(1000),
    });
    log = new Log();
    broker = nats({ connection: { servers: server.url }, logger: log });
    consumers = [];
  });
  afterEach(async () => {
    await Promise.all(consumers.map(consumer => consumer.stop()));
    await world.stop();
    await broker.close();
    await connection.close();
  });
  afterAll(async () => {
    await dropOrm(world.orm);
    await server.stop();
  });

  const stored = async (seq: number) => (await manager.streams.getMessage('events', { seq }))!;
  const count = async () => (await manager.streams.info('events')).state.messages;
  const billing = (): Promise<ConsumerInfo> => manager.consumers.info('events', 'billing');
  const say = (id: string) => connection.publish('order.placed', JSON.stringify(aMessage({ id })));
  const consume = async (handle: (id: string, em: EntityManager) => Promise<void> | void, options = {}) => {
    // One `Jobs` would refuse a second handler for the queue.
    const consumer = await broker.consume(
      { unitOfWork: world.jobs.unitOfWork },
      { stream: 'events', durable: 'billing', ...options },
      async ({ em }, { id }) => handle(id, em as never),
    );
    consumers.push(consumer);
    return consumer;
  };

  test('a message arrives with its id, content and metadata', async () => {
    await world.add([{ id: 'order-1:placed', content: '{"cents":90071992547409931}' }], {
      correlationId: 'c-1',
      traceParent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
    });
    await world.relay({ transport: broker }).start();
    await until(async () => (await world.message('order-1:placed')).state === 'sent');

    const message = await stored(1);
    expect(message.subject).toBe('order.placed');
    expect(message.header.get('Nats-Msg-Id')).toBe('order-1:placed');
    expect(message.header.get('correlation-id')).toBe('c-1');
    expect(message.header.get('traceparent')).toBe('00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01');
    expect(message.string()).toBe(
      '{"id":"order-1:placed","name":"order.placed","version":"1","content":"{\\"cents\\":90071992547409931}"}',
    );
    expect((await world.message('order-1:placed')).receipt).toBe('events:1');
  });

  test.each([
    ["the module's logger by default", false],
    ["its broker's logger, if it has one", true],
  ])('a consumer of `JobsModule` logs to %s', async (_, hasLogger) => {
    class Billing {
      async placed(): Promise<void> {}
    }
    decorate(Billing, 'placed', ConsumeMessage({ stream: 'events', durable: 'billing' }));
    const moduleLog = new Log();
    const options = { broker: hasLogger ? broker : nats({ connection: { servers: server.url } }), logger: moduleLog };
    const imports = [ormModule(world.orm), JobsModule.forRoot({ ...options, start: true })];
    const app = await (await Test.createTestingModule({ imports, providers: [Billing] }).compile()).init();

    connection.publish('order.placed', 'not JSON');
    await until(async () => (await billing()).ack_floor.consumer_seq === 1);
    await app.close();

    expect([log, moduleLog].map(each => each.troubles.includes('message_rejected'))).toEqual([hasLogger, !hasLogger]);
  });

  test("messages don't inherit the tenant of the request that started their consumer", async () => {
    const jobs = new Jobs({ orm: world.orm, logger: log });
    const seen: unknown[] = [];
    const record = async () => void seen.push(world.orm.em.getFilterParams('tenant'));

    await RequestContext.create(world.orm.em, async () => {
      world.orm.em.setFilterParams('tenant', { id: 'north' });
      await jobs.unitOfWork.consume(aMessage({ id: 'direct' }), 'billing', record);
      consumers.push(await broker.consume(jobs, { stream: 'events', durable: 'billing' }, record));
    });
    say('delivered');
    await until(() => seen.length === 2);

    expect(seen).toEqual([{ id: 'north' }, undefined]);
  });

  test('a resent message is stored once, and ids that differ only in spaces are distinct', async () => {
    await world.add([{ id: 'a' }, { id: ' a' }, { id: 'ü\n' }]);
    let calls = 0;
    const forgetful = {
      async publish(...given: Parameters<Nats['publish']>) {
        const answers = await broker.publish(...given);
        if (++calls === 1) throw new Error('the answer is lost');
        return answers;
      },
    };
    await world.relay({ transport: forgetful }).start();
    await until(async () => (await world.jobs.outbox.counts()).pending === 0);

    expect(calls).toBeGreaterThan(1);
    expect(await count()).toBe(3);
  });

  test('a message that matches no stream is not sent, and the rest of its batch is', async () => {
    await world.add([{ id: 'lost' }], { destination: 'nobody' });
    await world.add([{ id: 'spaced' }], { destination: 'order placed' });
    await world.add([{ id: 'big', content: 'x'.repeat(20_000) }]);
    await world.add([{ id: 'huge', content: 'x'.repeat(2_000_000) }]);
    await world.add([{ id: 'fine' }]);
    await world.relay({ transport: broker }).start();
    await until(async () => (await world.message('fine')).state === 'sent');

    expect(await world.message('lost')).toMatchObject({
      state: 'pending',
      failureCount: 1,
      lastError: expect.stringContaining('No stream matches the subject "nobody"'),
    });
    expect(await world.message('big')).toMatchObject({
      state: 'pending',
      lastError: expect.stringContaining('message size exceeds maximum allowed'),
    });
    expect(await world.message('spaced')).toMatchObject({ state: 'review', stopCode: 'refused' });
    expect(await world.message('huge')).toMatchObject({ state: 'review', stopCode: 'refused' });
    expect(await count()).toBe(1);
  });

  test('each message is handled once, however often it is delivered', async () => {
    const handled: string[] = [];
    await consume(id => void handled.push(id));
    await world.add(ids(50));
    await world.relay({ transport: broker }).start();
    await until(() => handled.length === 50);
    for (const id of ['m-1', 'last']) say(id);
    await until(async () => (await billing()).ack_floor.stream_seq === 52);

    expect(handled).toHaveLength(51);
  });

  test('baggage propagates through the server to the callback', async () => {
    const recording = new Recording();
    const jobs = new Jobs({ orm: world.orm, logger: log, notifications: false, telemetry: openTelemetry() });
    const tenants: unknown[] = [];
    const handle = async () => void tenants.push(propagation.getActiveBaggage()?.getEntry('tenant')?.value);
    consumers.push(await broker.consume(jobs, { stream: 'events', durable: 'billing' }, handle));
    await world.add([{ id: 'a' }], { baggage: 'tenant=acme' });
    await world.relay({ transport: broker }).start();
    await until(() => recording.spans.length === 1);
    await recording.end();

    expect(tenants).toEqual(['acme']);
  });

  test('a trace propagates through the server to the consumer', async () => {
    const recording = new Recording();
    const jobs = new Jobs({ orm: world.orm, logger: log, notifications: false, telemetry: openTelemetry() });
    consumers.push(await broker.consume(jobs, { stream: 'events', durable: 'billing' }, async () => {}));
    await world.add([{ id: 'a' }], { traceParent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01' });
    await world.relay({ transport: broker }).start();
    await until(() => recording.spans.length === 1);
    const place = placeOf(recording.one('process billing'));
    await recording.end();

    expect(place).toEqual({ parent: undefined, links: ['00f067aa0ba902b7'] });
  });

  test('a failed message is redelivered later, and a permanently failed one is not', async () => {
    const tries: string[] = [];
    await consume(id => {
      tries.push(id);
      if (id === 'bad') throw new PermanentError('no such order');
      if (tries.filter(tried => tried === id).length === 1) throw new Error('not yet');
    });
    connection.publish('order.placed', 'hello');
    for (const id of ['bad', 'slow']) say(id);
    await until(() => log.of('message_rejected').length === 2);
    // Its retry is scheduled by then, so the clock moves past it.
    await log.until('message_not_handled');

    world.clock.advance(60_000);
    await until(async () => (await billing()).ack_floor.stream_seq === 3);
    expect(tries.sort()).toEqual(['bad', 'slow', 'slow']);
  });

  test('the server delays a message until its next retry', async () => {
    const catchUp = () => world.clock.advance(Date.now() - world.clock.now() / 1000);
    const tries: number[] = [];
    catchUp();
    await consume(() => {
      if (tries.push(performance.now()) > 1) return;
      // The retry is scheduled by the manual clock, and awaited by the real one.
      catchUp();
      throw new Error('not yet');
    });
    say('slow');
    const failed = 'select 1 from durable_inbox_message where failure_count = 1';
    await until(async () => (await world.orm.em.fork().execute(failed)).length === 1);
    world.clock.advance(60_000);
    await until(() => tries.length === 2);

    expect(tries[1]! - tries[0]!).toBeGreaterThan(900);
  });

  test('running and queued callbacks can take longer than ack_wait', async () => {
    const ackWaitMs = 5000;
    await manager.consumers.update('events', 'billing', { ack_wait: nanos(ackWaitMs) });
    const handled: string[] = [];
    let end = () => {};
    await consume(
      async id => {
        if (id === 'm-1') await new Promise<void>(resolve => (end = resolve));
        handled.push(id);
      },
      { concurrency: 1 },
    );
    for (const { id } of ids(2)) say(id);
    await until(async () => (await billing()).num_ack_pending === 2);
    // It would receive the messages that the server redelivers as lost.
    await consume(id => void handled.push(id));
    const began = performance.now();
    await until(() => performance.now() - began > 2.5 * ackWaitMs);
    const { num_redelivered: redelivered } = await billing();
    end();
    await until(async () => (await billing()).ack_floor.stream_seq === 2);

    expect(redelivered).toBe(0);
    expect(handled).toEqual(['m-1', 'm-2']);
  });

  test('messages from other producers are parsed by a custom function', async () => {
    const handled: string[] = [];
    const read = (delivery: JsMsg) => {
      return { id: String(delivery.seq), name: 'legacy', version: '1', content: delivery.string() };
    };
    await consume(id => void handled.push(id), { read, consumer: 'from legacy' });
    connection.publish('order.placed', '<order/>');
    await until(() => handled.length === 1);

    expect(handled).toEqual(['1']);
  });

  test('a stop waits for the running callbacks, and requeues the rest', async () => {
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
    for (const { id } of ids(5)) say(id);
    await began;
    const stopped = consumers[0]!.stop();
    end();
    await stopped;
    // The server applies an acknowledgement in the background.
    await until(async () => (await billing()).ack_floor.stream_seq === 1);

    const handled: string[] = [];
    await consume(id => void handled.push(id));
    await until(() => handled.length === 4);
  });

  test('a consumer requires its stream and explicit acknowledgements', async () => {
    await expect(consume(() => {}, { stream: 'missing' })).rejects.toThrow('stream not found');
    await expect(consume(() => {}, { durable: 'missing' })).rejects.toThrow('consumer not found');
    await manager.consumers.add('events', { durable_name: 'careless', ack_policy: 'all' });
    await expect(consume(() => {}, { durable: 'careless' })).rejects.toMatchObject({ option: 'durable' });
    await expect(consume(() => {}, { queue: 'billing' })).rejects.toMatchObject({ option: 'queue' });
    expect(() => nats({ connection: server.url as never })).toThrow("such as `{ servers: 'nats://host:4222' }`");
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
